package tables

import (
	"context"
	"encoding/json"
	"path"
	"slices"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// EarlierPlans returns the hashes of the plans that a sink has had, by the partition with the most schedules.
func EarlierPlans(ctx context.Context, bucket objstore.Bucket, stream, sink string) (plans []string, _ error) {
	list, err := bucket.List(ctx, sinkFolder(stream, sink), "", 0)
	byFolder := map[string][]string{}
	var longest []string
	for _, e := range list {
		folder := path.Dir(e.Key)
		byFolder[folder] = append(byFolder[folder], e.Key)
		if len(byFolder[folder]) > len(longest) {
			longest = byFolder[folder]
		}
	}
	for _, key := range longest {
		body, err := bucket.Read(ctx, key)
		if err != nil {
			return nil, err
		}
		var s schedule
		if json.Unmarshal(body, &s) != nil || !s.valid() { // only the newest one decides any rows
			continue
		}
		for _, w := range s.Switches {
			if !slices.Contains(plans, w.Plan) {
				plans = append(plans, w.Plan)
			}
		}
	}
	return plans, err
}
