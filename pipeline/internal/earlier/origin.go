package earlier

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"reflect"
	"slices"

	"github.com/stream-arrow/twgd/sources"
)

// originOptions are the options of sources that say where their records come from.
var originOptions = []string{"from", "url", "listen", "path", "queue", "address", "table", "topics", "topics_regex", "slot", "include"}

// OriginKey names the object that has a stream's Origin.
func OriginKey(stream string) string { return stream + "/_origin" }

// Origin returns a text that is equal for two streams that read the same place. It is nil for Kafka, whose topics tell that.
func Origin(kind string, source sources.Config) []byte {
	options := reflect.Indirect(reflect.ValueOf(source))
	if _, numbered := source.(sources.Described); !numbered || options.Kind() != reflect.Struct {
		return nil
	}
	parts := []string{kind}
	for i := range options.NumField() {
		key := options.Type().Field(i).Tag.Get("yaml")
		if !slices.Contains(originOptions, key) || options.Field(i).IsZero() {
			continue
		}
		value := fmt.Sprint(options.Field(i))
		if options.Field(i).Kind() == reflect.String { // a String method may hide the value
			value = options.Field(i).String()
		}
		if u, err := url.Parse(value); err == nil && u.Host != "" { // without credentials
			value = u.Host + u.Path
		}
		parts = append(parts, key+"="+value)
	}
	slices.Sort(parts)
	return fmt.Appendf(nil, "1 %.8x\n", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}
