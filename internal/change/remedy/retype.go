package remedy

import (
	"fmt"

	"github.com/stream-arrow/twgd/internal/text/termtext"
)

// RetypeCommand returns the command that gives the column of one topic a type. Unlike a declaration, it changes no other table.
func RetypeCommand(stream, topic, column, typ string) string {
	word := termtext.ShellWord
	return fmt.Sprintf("twgd columns retype -c FILE --stream %s --topic %s --column %s --type %s", word(stream), word(topic), word(column), word(typ))
}
