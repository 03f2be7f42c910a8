package objstore

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// Rules are the settings of a bucket that act on the objects of a folder later.
type Rules struct {
	Lifecycle []Rule
	Lock      string   // the setting that keeps new objects from being destroyed; empty if there is none
	Unread    []string // the settings that could not be read, each with the cause
}

// Rule is a lifecycle rule that deletes current objects, or makes them unreadable.
type Rule struct {
	Name    string
	Prefix  string // of the keys within the folder; empty for all
	Days    int    // the age at which it acts; 0 if it acts at once or on a date
	Archive string // the storage class to which it moves objects; empty if it deletes them
	// Doubtful is set if it has a condition that twgd's objects may or may not meet, such as a storage class.
	Doubtful bool
}

// ReadRules returns the rules for the keys that begin with folder. A directory has none.
func ReadRules(ctx context.Context, bucket Bucket, folder string) (rules Rules) {
	b, ok := bucket.(*blobBucket)
	if !ok {
		return rules
	}
	ctx, cancel := limit(ctx, b.timeout)
	defer cancel()
	switch service := b.cloud.(type) {
	case *gcs:
		rules = service.rules(ctx)
	case *azure:
		rules.Unread = []string{"lifecycle and immutability policies, which only Azure's management API shows"}
	}
	if b.s3 != nil {
		rules = b.s3.rules(ctx)
	}
	rules.Lifecycle = within(rules.Lifecycle, b.prefix+folder)
	return rules
}

// within selects the rules that can match keys in a folder, and makes their prefixes relative to it.
func within(rules []Rule, folder string) (out []Rule) {
	for _, r := range rules {
		if strings.HasPrefix(folder, r.Prefix) || strings.HasPrefix(r.Prefix, folder) {
			r.Prefix = r.Prefix[min(len(folder), len(r.Prefix)):]
			out = append(out, r)
		}
	}
	return out
}

func (u *s3Uploads) rules(ctx context.Context) (rules Rules) {
	lifecycle, err := u.client.GetBucketLifecycleConfiguration(ctx, &s3.GetBucketLifecycleConfigurationInput{Bucket: &u.bucket})
	if err == nil {
		for _, r := range lifecycle.Rules {
			rules.Lifecycle = append(rules.Lifecycle, s3Rules(r)...)
		}
	} else if !unset(err) {
		rules.Unread = append(rules.Unread, unread("lifecycle rules", "s3:GetLifecycleConfiguration", err))
	}
	lock, err := u.client.GetObjectLockConfiguration(ctx, &s3.GetObjectLockConfigurationInput{Bucket: &u.bucket})
	if err == nil && lock.ObjectLockConfiguration != nil && lock.ObjectLockConfiguration.Rule != nil {
		rules.Lock = "Object Lock with a default retention"
	} else if err != nil && !unset(err) {
		rules.Unread = append(rules.Unread, unread("Object Lock", "s3:GetBucketObjectLockConfiguration", err))
	}
	return rules
}

// unset reports whether the bucket lacks the setting, or the store the whole feature.
func unset(err error) bool {
	code, _ := answer(err)
	return code == "NoSuchLifecycleConfiguration" || code == "ObjectLockConfigurationNotFoundError" || code == "NotImplemented"
}

func unread(setting, privilege string, err error) string {
	if denied(err) {
		return "the bucket's " + setting + "; grant " + privilege
	}
	return "the bucket's " + setting + ": " + Describe(err)
}

// s3Rules returns the actions of a rule. One that selects by tag has none, because twgd does not tag objects.
func s3Rules(r types.LifecycleRule) (out []Rule) {
	filter := valueOr(r.Filter, types.LifecycleRuleFilter{})
	all := valueOr(filter.And, types.LifecycleRuleAndOperator{})
	if r.Status != types.ExpirationStatusEnabled || filter.Tag != nil || len(all.Tags) > 0 {
		return nil
	}
	//lint:ignore SA1019 S3 still returns rules that were stored without a filter.
	prefix := aws.ToString(cmp.Or(filter.Prefix, all.Prefix, r.Prefix))
	name := strconv.Quote(aws.ToString(r.ID))
	if e := r.Expiration; e != nil && (aws.ToInt32(e.Days) > 0 || e.Date != nil) {
		out = append(out, Rule{Name: name, Prefix: prefix, Days: int(aws.ToInt32(e.Days))})
	}
	for _, t := range r.Transitions {
		if t.StorageClass == types.TransitionStorageClassGlacier || t.StorageClass == types.TransitionStorageClassDeepArchive {
			out = append(out, Rule{Name: name, Prefix: prefix, Days: int(aws.ToInt32(t.Days)), Archive: string(t.StorageClass)})
		}
	}
	return out
}

// gcsRule is a lifecycle rule in the JSON API.
type gcsRule struct {
	Action    struct{ Type string }
	Condition struct {
		Age, NumNewerVersions                             int
		IsLive                                            *bool
		DaysSinceNoncurrentTime, DaysSinceCustomTime      *int
		NoncurrentTimeBefore, CustomTimeBefore            string
		CreatedBefore                                     string
		MatchesPrefix, MatchesSuffix, MatchesStorageClass []string
	}
}

func (g *gcs) rules(ctx context.Context) (rules Rules) {
	var bucket struct {
		Lifecycle       struct{ Rule []gcsRule }
		RetentionPolicy *struct{}
	}
	err := retrying(ctx, func() error {
		r, err := g.request(ctx, http.MethodGet, g.bucket, url.Values{"fields": {"lifecycle,retentionPolicy"}}, nil)
		if err != nil {
			return err
		}
		return g.call(r, &bucket)
	})
	if err != nil {
		return Rules{Unread: []string{unread("lifecycle rules and retention policy", "storage.buckets.get", err)}}
	}
	for i, r := range bucket.Lifecycle.Rule {
		rules.Lifecycle = append(rules.Lifecycle, r.deletions(fmt.Sprint("number ", i+1))...)
	}
	if bucket.RetentionPolicy != nil {
		rules.Lock = "a retention policy"
	}
	return rules
}

// deletions returns a Rule for each prefix. All storage classes of GCS are readable, and twgd sets no custom time.
func (r gcsRule) deletions(name string) (out []Rule) {
	c := r.Condition
	noncurrent := !valueOr(c.IsLive, true) || c.NumNewerVersions > 0 || c.DaysSinceNoncurrentTime != nil || c.NoncurrentTimeBefore != ""
	if r.Action.Type != "Delete" || noncurrent || c.DaysSinceCustomTime != nil || c.CustomTimeBefore != "" {
		return nil
	}
	if len(c.MatchesPrefix) == 0 {
		c.MatchesPrefix = []string{""}
	}
	otherClass := len(c.MatchesStorageClass) > 0 && !slices.Contains(c.MatchesStorageClass, "STANDARD")
	for _, prefix := range c.MatchesPrefix {
		out = append(out, Rule{Name: name, Prefix: prefix, Days: c.Age, Doubtful: otherClass || len(c.MatchesSuffix) > 0 || c.CreatedBefore != ""})
	}
	return out
}
