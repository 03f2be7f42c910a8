package schema

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/codec"
)

// Kept is a Source that looks for a schema beside raw, and then asks the registry. So raw can be
// decoded when the registry is gone.
type Kept struct {
	Bucket           objstore.Bucket // raw's
	Stream, Registry string          // their names
	Source           Source          // the registry
	Frame            Frame           // of its records
}

// NewKept returns a Source that also stores each schema beside raw, before it returns it.
func NewKept(raw objstore.Bucket, stream, registry string, s Source) Source {
	return keeping{&Kept{Bucket: raw, Stream: stream, Registry: registry, Source: s}}
}

// keptSchema is a schema beside raw; docs/internals/formats/schemas.md draws it.
type keptSchema struct {
	Version    int      `json:"version"`
	Registry   string   `json:"registry"`
	ID         string   `json:"id"`
	Encoding   string   `json:"encoding"`
	Schema     string   `json:"schema"`
	References []string `json:"references"`
}

func (k *Kept) key(ref Ref) string {
	return fmt.Sprintf("%s/_schemas/%s/%v.json", k.Stream, k.Registry, ref)
}

// errUseless says that an object is damaged, or of another version.
var errUseless = errors.New("the schema copy in raw is corrupt or from a newer version")

// Schema implements Source.
func (k *Kept) Schema(ctx context.Context, ref Ref) (Schema, error) {
	s, kept := k.read(ctx, k.key(ref))
	if kept == nil {
		return s, nil
	}
	s, err := k.Source.Schema(ctx, ref)
	if err != nil && !errors.Is(kept, objstore.ErrNotFound) {
		err = fmt.Errorf("%w; %w", err, kept)
	}
	return s, err
}

func (k *Kept) read(ctx context.Context, key string) (Schema, error) {
	body, err := k.Bucket.Read(ctx, key)
	if err != nil {
		return Schema{}, err
	}
	var s keptSchema
	if !unseal(body, "schema", &s) || s.Version != 1 {
		return Schema{}, fmt.Errorf("%w: %s", errUseless, key)
	}
	return Schema{s.Encoding, codec.Schema{Text: s.Schema, References: s.References}}, nil
}

// keep returns a schema that it has stored beside raw, unless it was there.
func (k *Kept) keep(ctx context.Context, ref Ref) (Schema, error) {
	kept, missing := k.read(ctx, k.key(ref))
	if missing == nil || !errors.Is(missing, errUseless) && !errors.Is(missing, objstore.ErrNotFound) {
		return kept, missing
	}
	s, err := k.Source.Schema(ctx, ref)
	if err != nil || errors.Is(missing, errUseless) { // objects are never replaced
		return s, err
	}
	return s, k.store(ctx, k.key(ref), ref, s)
}

func (k *Kept) store(ctx context.Context, key string, ref Ref, s Schema) error {
	body, err := seal("schema", keptSchema{1, k.Registry, ref.String(), s.Encoding, s.Text, append([]string{}, s.References...)})
	if err != nil {
		return err
	}
	return k.create(ctx, key, body)
}

// create stores an object unless it exists.
func (k *Kept) create(ctx context.Context, key string, body []byte) error {
	if err := k.Bucket.Create(ctx, key, body); !errors.Is(err, objstore.ErrExists) {
		return err
	}
	return nil
}

type keeping struct{ *Kept }

func (k keeping) Schema(ctx context.Context, ref Ref) (Schema, error) { return k.keep(ctx, ref) }

// seal returns a JSON object that has v under a name, and the checksum of that.
func seal(name string, v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return nil, err
	}
	text := bytes.TrimSpace(b.Bytes())
	return fmt.Appendf(nil, `{"%s":%s,"sha256":"%s"}`, name, text, sum(text)), nil
}

// unseal reads what seal has written. It returns false if that is damaged.
func unseal(body []byte, name string, v any) bool {
	var o map[string]json.RawMessage
	var want string
	return json.Unmarshal(body, &o) == nil && json.Unmarshal(o["sha256"], &want) == nil && sum(o[name]) == want && json.Unmarshal(o[name], v) == nil
}

func sum(b []byte) string {
	s := sha256.Sum256(b)
	return hex.EncodeToString(s[:])
}
