package sinks

// Keyed is implemented by the options of a Folder that can take a derived table.
type Keyed interface {
	// Keying returns Columns, FromValue, IgnoreDeletes, Rereads and AllowMerges as they are configured.
	Keying() Keying
}

// KeyingOf returns the result of Keyed.Keying, or false.
func KeyingOf(c Config) (Keying, bool) {
	if k, ok := c.(Keyed); ok {
		return k.Keying(), true
	}
	return Keying{}, false
}
