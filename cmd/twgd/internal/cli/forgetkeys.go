package cli

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/keylist"
)

// keyFlags are the flags of `forget` that name keys.
type keyFlags struct {
	keys    []string
	file    string
	formats []string
	list    keylist.Options
}

func (f *keyFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.keys, "key", nil, "a record key; may be repeated")
	flags.StringVar(&f.file, "keys", "", "a `FILE` with one key per line")
	flags.StringSliceVar(&f.formats, "key-format", []string{"text"}, "how keys are converted to the bytes in Kafka; one or more of "+strings.Join(keylist.Formats(), ", "))
	flags.StringVar(&f.list.Column, "keys-column", "", "read --keys as CSV or TSV, and use the column with this header")
	flags.StringVar(&f.list.Encoding, "keys-encoding", "", "character encoding of --keys, such as windows-1252; by default UTF-8, or UTF-16 with a byte order mark")
	flags.BoolVar(&f.list.Verbatim, "keys-verbatim", false, "use the lines of --keys byte for byte, including spaces and quotes")
}

// read returns the distinct keys: those of --key, then those of the file.
func (f *keyFlags) read(cmd *cobra.Command) (keys []keylist.Entry, err error) {
	for _, k := range f.keys {
		keys = append(keys, keylist.Entry{Text: k})
	}
	if !cmd.Flags().Changed("keys") {
		if f.list != (keylist.Options{}) {
			return nil, errors.New("--keys-column, --keys-encoding and --keys-verbatim require --keys")
		}
		return keylist.Distinct(keys), nil
	}
	body, err := os.ReadFile(f.file)
	if err != nil {
		return nil, fmt.Errorf("--keys: %w", err)
	}
	listed, err := keylist.Parse(body, f.list)
	if err != nil {
		return nil, fmt.Errorf("--keys %s: %w", f.file, err)
	}
	return keylist.Distinct(append(keys, listed...)), nil
}

// keyNames returns the sorted keys at positions that are counted from 1.
func keyNames(keys []keylist.Entry, positions []int) (names []string) {
	for _, n := range positions {
		if 1 <= n && n <= len(keys) {
			names = append(names, keys[n-1].Text)
		}
	}
	slices.Sort(names)
	return names
}
