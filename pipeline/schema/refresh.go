package schema

import "context"

// Refresh adopts the columns that other decoders have added to the topic of the last Decode, and reports
// whether there are any. Otherwise a decoder learns of a column only from a record that has the field.
// Like Prepare, it must not run while a fork is in use.
func (d *BatchDecoder) Refresh(ctx context.Context) (grown bool, err error) {
	if d.keyDecoder != nil {
		if grown, err = d.keyDecoder.Refresh(ctx); err != nil {
			return false, err
		}
	}
	t := d.topicOf(d.lacks.topic)
	if t.shape == nil || t.definition != nil {
		return grown, nil
	}
	stored, err := columnsOf(d.Bucket, d.Stream, d.lacks.topic).newest(ctx)
	if err != nil {
		return false, d.ofColumns(err)
	}
	if stored.Version <= t.shape.Version {
		return grown, nil
	}
	t.invalidate()
	t.shape, t.width = stored, widthOf(stored.Fields)
	return true, nil
}
