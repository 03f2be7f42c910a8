package nodeconfig

import (
	"crypto/sha256"
	"fmt"
	"os"
	"regexp"

	"github.com/stream-arrow/twgd/internal/config"
)

// Stamp changes when a file that a configuration depends on does. It is cheaper than loading the configuration.
type Stamp struct {
	texts   [sha256.Size]byte // the YAML files, and those that they insert
	lookups string            // sizes and times
}

// Stamp returns the state of the files from which c was loaded. It is zero unless c comes from Load.
func (c *Config) Stamp() Stamp { return c.stamp }

// CurrentStamp returns the state of those files now.
func (c *Config) CurrentStamp() Stamp {
	files, _ := ReadFiles(c.path) // a failure changes the stamp, and Load then reports it
	return Stamp{hashTexts(files), c.statLookups()}
}

var fileReference = regexp.MustCompile(`\$\{file:(/[^}]*)\}`)

func hashTexts(files []config.Text) [sha256.Size]byte {
	h := sha256.New()
	for _, f := range files {
		fmt.Fprintf(h, "%q %d %s", f.Name, len(f.Data), f.Data)
		for _, m := range fileReference.FindAllSubmatch(f.Data, -1) {
			data, err := config.ReadFile(string(m[1]))
			fmt.Fprintf(h, "%v %d %s", err, len(data), data)
		}
	}
	return [sha256.Size]byte(h.Sum(nil))
}

func (c *Config) statLookups() string {
	var b []byte
	for i := range c.Streams {
		for _, l := range c.Streams[i].Lookups {
			if info, err := os.Stat(l.File); err == nil {
				b = fmt.Appendln(b, l.File, info.Size(), info.ModTime().UnixNano())
			}
		}
	}
	return string(b)
}
