/// A revision: the store's gap-free count of applied writes. 0 means "none".
public typealias Revision = UInt64
