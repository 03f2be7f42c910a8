package parquetbatch

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
)

// withoutDictionaries makes arrow-go return the values of columns that Arrow wrote as dictionaries. It would
// otherwise copy the whole dictionary for each batch, however small. It reports whether f has changed.
func withoutDictionaries(f *pqarrow.SchemaField) (changed bool) {
	if _, ok := f.Field.Type.(arrow.ExtensionType); ok {
		return false
	}
	children := make([]arrow.Field, len(f.Children))
	for i := range f.Children {
		changed = withoutDictionaries(&f.Children[i]) || changed
		children[i] = *f.Children[i].Field
	}
	if t, ok := f.Field.Type.(*arrow.DictionaryType); ok {
		f.Field.Type = t.ValueType
		return true
	} else if !changed {
		return false
	}
	switch f.Field.Type.(type) {
	case *arrow.StructType:
		f.Field.Type = arrow.StructOf(children...)
	case *arrow.MapType:
		entry := children[0].Type.(*arrow.StructType)
		f.Field.Type = arrow.MapOfFields(entry.Field(0), entry.Field(1))
	default:
		f.Field.Type = arrow.ListOfField(children[0])
	}
	return true
}
