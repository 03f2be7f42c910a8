package csv

import "slices"

// Options is the section source.files.csv of the configuration.
type Options struct {
	Delimiter   string   `yaml:"delimiter" default:"" pattern:"^(|tab|[\\t!#-/:-@\\[-\\x60{-~])$" form:"tab or one punctuation character" doc:"Field delimiter. If empty, a comma, semicolon, tab or vertical bar is detected in each file."`
	Quotes      bool     `yaml:"quotes" default:"true" doc:"Fields may be enclosed in double quotes. If false, quotes are ordinary characters."`
	Multiline   bool     `yaml:"multiline" default:"false" doc:"Accept a quoted field whose lines look like rows of their own. Other line breaks inside quotes are always accepted."`
	Escape      string   `yaml:"escape" default:"auto" enum:"auto|quote|backslash" doc:"How a quote is written inside quotes. quote: doubled. backslash: also after a backslash, which is itself doubled. auto: backslash if only that explains the beginning of the file."`
	ShortRows   string   `yaml:"short_rows" default:"reject" enum:"reject|detect|pad" doc:"What to do with a row that has fewer fields than the header. pad: the missing last fields are null. detect: pad if the beginning of the file shows that its writer omits empty last fields."`
	EmptyRows   string   `yaml:"empty_rows" default:"skip" enum:"skip|keep" doc:"What to do with a row whose fields are all empty, in files that are discovered from now on. keep: it is a row of nulls. An empty line is such a row only in a file with one column."`
	HeaderLine  int      `yaml:"header_line" default:"0" min:"0" max:"1000" doc:"Number of the line with the column names; earlier lines are skipped. 0 detects it."`
	Columns     []string `yaml:"columns" example:"#[id, name]" doc:"Column names for files without a header. With header_line, they replace the header's names."`
	IgnoreCase  bool     `yaml:"ignore_case" default:"false" doc:"A name in the header fills the declared or sampled column that differs from it only in letter case, unless the header has both spellings. twgd init sets it."`
	Decimal     string   `yaml:"decimal" default:"auto" enum:"auto|point|comma" doc:"Decimal separator: point reads 1,234.5, and comma reads 1.234,5."`
	TextColumns []string `yaml:"text_columns" example:"#[zip]" doc:"Columns that stay text even if they look like numbers or booleans."`
	NullValues  []string `yaml:"null_values" example:"#[NA]" doc:"Values that mean null, in addition to an empty field."`

	sampled  bool
	kept     []string
	declared []string // a part of kept
	known    []string // see Knowing
}

// Sampled returns the options for a source that decides the types of columns from its rows, and whose
// null markers are therefore no sign of text.
func (o Options) Sampled() Options {
	o.sampled = true
	return o
}

// Keeping returns the options for a table in which further columns are text, so that their values stay as they
// are written. Unlike TextColumns, a file may lack them, and they still help to detect the decimal separator.
func (o Options) Keeping(names []string) Options {
	o.kept = slices.Concat(o.kept, names)
	return o
}

// Declaring is like Keeping for columns that the user has made text, and which therefore get no warnings.
func (o Options) Declaring(names []string) Options {
	o.declared = names
	return o.Keeping(names)
}

// Undeclared undoes Keeping, Declaring and Knowing.
func (o Options) Undeclared() Options {
	o.kept, o.declared = nil, nil
	o.known = nil
	return o
}
