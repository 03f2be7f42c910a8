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
	texts       [sha256.Size]byte // the YAML files, and those that they insert
	lookups     string            // sizes and times
	attachments string            // likewise
}

// Stamp returns the state of the files from which c was loaded. It is zero unless c comes from Load.
func (c *Config) Stamp() Stamp { return c.stamp }

// CurrentStamp returns the state of those files now.
func (c *Config) CurrentStamp() Stamp {
	files, _ := ReadFiles(c.path) // a failure changes the stamp, and Load then reports it
	now := Stamp{texts: hashTexts(files), lookups: c.statLookups()}
	for i := range c.Streams {
		for _, a := range c.attachments[c.Streams[i].Name] {
			now.attachments += statFiles(a.paths...)
		}
	}
	return now
}

// recordFiles sets the stamp and the attachments.
func (c *Config) recordFiles(path string, texts [sha256.Size]byte) {
	c.path, c.stamp, c.attachments = path, Stamp{texts: texts, lookups: c.statLookups()}, map[string][]Attachment{}
	for i := range c.Streams {
		s := &c.Streams[i]
		c.attachments[s.Name] = readAttachments(s)
		for _, a := range c.attachments[s.Name] {
			c.stamp.attachments += a.state
		}
	}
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

func (c *Config) statLookups() (state string) {
	for i := range c.Streams {
		for _, l := range c.Streams[i].Lookups {
			state += statFiles(l.File)
		}
	}
	return state
}

func statFiles(paths ...string) (state string) {
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			state += fmt.Sprintln(path, info.Size(), info.ModTime().UnixNano())
		}
	}
	return state
}
