// These modules hold public types of the library. So `import Holdfast` is all that a user needs.
@_exported public import BackupFormat
@_exported public import HoldfastBase
@_exported public import ModelFiles
