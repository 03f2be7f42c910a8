package earlier

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"reflect"
	"slices"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources"
)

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
		field := options.Type().Field(i)
		key := field.Tag.Get("yaml")
		if key == "" || !config.OptionsOf("source").Field(field).Origin || options.Field(i).IsZero() {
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
