internal import ArgumentParser

/// `holdfast completion bash|zsh|fish`. The scripts only pass the typed line to this verb, and `Completion` does the rest.
struct CompletionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "completion",
        abstract: "Set up tab completion for bash, zsh or fish.",
        discussion: """
            Prints a script for your shell. The Tab key then completes commands, options, models, versions, aliases, \
            tensors and nodes. The names come from the store that you have typed so far, or from HOLDFAST_ENDPOINT or \
            HOLDFAST_LOCAL.

            Example:
              source <(holdfast completion bash)     # in ~/.bashrc
              source <(holdfast completion zsh)      # in ~/.zshrc, after compinit
              holdfast completion fish | source      # in ~/.config/fish/config.fish
            """)

    /// The shells that there is a script for.
    enum Kind: String, CaseIterable, ExpressibleByArgument { case bash, zsh, fish }

    @Argument(help: "Your shell.")
    var shell: Kind
    /// The command up to the cursor. The answer is one word a line, or status 3 if the shell should offer files.
    @Option(parsing: .unconditional, help: .private)
    var line: String?
    /// The end of the line that bash replaces. It begins after a colon, for example.
    @Option(parsing: .unconditional, help: .private)
    var word: String?

    func run() async throws {
        guard let line else { return StandardOutput.bytes(Array((script + "\n").utf8)) }
        let completion = Completion(line)
        guard let words = try await completion.words() else { throw ExitCode(ExitStatus.notFound) }
        let kept = word.map { completion.begun.hasSuffix($0) ? completion.begun.count - $0.count : 0 } ?? 0
        for word in words where Visible.line(word) == word {
            // Anybody may have named a tensor. Bash inserts what it gets as it is, and the other shells quote it.
            guard shell != .bash || !completion.isInQuotes || Shell.word(word) == word else { continue }
            let rest = String(word.dropFirst(kept))
            StandardOutput.unbroken(shell == .bash ? Shell.word(rest) : rest)
        }
    }

    private var script: String {
        switch shell {
        case .bash:
            #"""
            _holdfast() {
                local found
                COMPREPLY=()
                found=$("${1/#\~/$HOME}" completion bash --line "${COMP_LINE:0:COMP_POINT}" --word "$2" 2>/dev/null)
                if (($? == 3)); then
                    compopt -o default
                elif [[ $found ]]; then
                    mapfile -t COMPREPLY <<<"$found"
                fi
            }
            complete -F _holdfast holdfast
            """#
        case .zsh:
            #"""
            #compdef holdfast
            _holdfast() {
                local found
                found=$(${~words[1]} completion zsh --line "${words[1,CURRENT-1]} $PREFIX" 2>/dev/null)
                if (($? == 3)); then _files; else compadd -- ${(f)found}; fi
            }
            if [[ $funcstack[1] == _holdfast ]]; then _holdfast; else compdef _holdfast holdfast; fi
            """#
        case .fish:
            #"""
            function __holdfast
                set -l program (string replace -r '^~' $HOME -- (commandline -opc)[1])
                $program completion fish --line (commandline -pc | string collect) 2>/dev/null
                if test $status = 3
                    __fish_complete_path (commandline -ct)
                end
            end
            complete -c holdfast -f -a '(__holdfast)'
            """#
        }
    }
}
