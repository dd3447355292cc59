/// Lets the compiler check the type of an expression: `write(&model.name).isExactly(String.self)`.
///
/// `let _: String? = model.name` would check less, because it also accepts a `String`.
struct Exactly<Value> {
    /// Compiles only if `type` is the type of the expression.
    func isExactly(_ type: Value.Type) {}
}

/// Takes any expression. Check the result in another statement, or the compiler may make `Value` optional.
func read<Value>(_ value: Value) -> Exactly<Value> { Exactly() }

/// Takes a property that a user can set.
func write<Value>(_ value: inout Value) -> Exactly<Value> { Exactly() }
