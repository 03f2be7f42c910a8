package files

import "github.com/stream-arrow/twgd/sources"

// Parts implements sources.PartLister.
func (c *Config) Parts() sources.Parts {
	return sources.PartKey.If(c.Key != "" || c.Snapshot)
}

// KeyField returns the field of the value that becomes the key, or an empty string.
func (c *Config) KeyField() string { return c.Key }
