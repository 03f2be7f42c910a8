package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"math"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
)

// A container is a head, a body and a foot; see docs/internals/formats/backup.md. The head describes the
// backup and can be read alone. The body is the snapshot as a zstd stream. If there are recipients,
// that stream is inside an age file. The foot has the lengths and the SHA-256 of all bytes before
// it, so a container can be checked without a key.
const (
	magic      = "\x89TWGB\r\n\x1a" // binary, and damaged visibly by a transfer as text
	fixedHead  = 46                 // bytes before the cluster's name
	footSize   = 48
	flagSealed = 1
	maxName    = 255 // bytes of a cluster's name
)

// window is the compressor's window. It limits the memory of readers, which refuse a larger one.
const window = 4 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// head is the head of a container.
type head struct {
	Meta
	cluster string
	sealed  bool
}

func (h head) bytes() []byte {
	b := make([]byte, 0, fixedHead+len(h.cluster)+4)
	b = append(b, magic...)
	b = binary.BigEndian.AppendUint16(b, version)
	flags := uint16(0)
	if h.sealed {
		flags = flagSealed
	}
	b = binary.BigEndian.AppendUint16(b, flags)
	for _, n := range []uint64{h.Incarnation, h.Index, h.Term, uint64(h.Time.UnixMilli())} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	b = binary.BigEndian.AppendUint16(b, uint16(len(h.cluster)))
	b = append(b, h.cluster...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func (h head) size() int64 { return int64(fixedHead + len(h.cluster) + 4) }

// readHead reads the head and nothing of the body.
func readHead(r io.Reader) (h head, err error) {
	b := make([]byte, fixedHead, fixedHead+maxName+4)
	if _, err := io.ReadFull(r, b); err != nil {
		return h, short("header", err)
	}
	if string(b[:len(magic)]) != magic {
		return h, fmt.Errorf("%w: not a backup file", ErrDamaged)
	}
	h, err = readFields(r, b)
	// A newer head may have another layout, so its checksum cannot be checked. But a head whose
	// checksum fits the current version is a corrupt one of that version.
	switch v := binary.BigEndian.Uint16(b[8:]); {
	case v > version && err != nil:
		return head{}, fmt.Errorf("%w (%d)", ErrVersion, v)
	case v != version:
		return head{}, fmt.Errorf("%w: header checksum mismatch", ErrDamaged)
	}
	return h, err
}

// readFields parses the fixed part b and reads the rest of the head, assuming the current version.
func readFields(r io.Reader, b []byte) (h head, err error) {
	n := int(binary.BigEndian.Uint16(b[fixedHead-2:]))
	if n > maxName {
		return h, fmt.Errorf("%w: header checksum mismatch", ErrDamaged)
	}
	b = b[:fixedHead+n+4]
	if _, err := io.ReadFull(r, b[fixedHead:]); err != nil {
		return h, short("header", err)
	}
	h.sealed = binary.BigEndian.Uint16(b[10:])&flagSealed != 0
	h.Incarnation, h.Index, h.Term = binary.BigEndian.Uint64(b[12:]), binary.BigEndian.Uint64(b[20:]), binary.BigEndian.Uint64(b[28:])
	h.Time = time.UnixMilli(int64(binary.BigEndian.Uint64(b[36:]))).UTC()
	h.cluster = string(b[fixedHead : fixedHead+n])
	if !bytes.Equal(h.bytes()[10:], b[10:]) {
		return h, fmt.Errorf("%w: header checksum mismatch", ErrDamaged)
	}
	return h, nil
}

func short(what string, err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: truncated in the %s", ErrDamaged, what)
	}
	return err
}

// foot is the foot of a container.
type foot struct {
	plain, body int64 // bytes
	sum         [sha256.Size]byte
}

func (f foot) lengths() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(f.plain))
	return binary.BigEndian.AppendUint64(b, uint64(f.body))
}

// counter counts the bytes written to w and keeps w's error.
type counter struct {
	w   io.Writer
	n   int64
	err error
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	c.err = err
	return n, err
}

// writeContainer writes snapshot as a container and returns its foot. frames gets a copy of the
// compressed snapshot before it is encrypted.
func writeContainer(w io.Writer, h head, to []age.Recipient, snapshot io.Reader, frames io.Writer) (f foot, err error) {
	h.sealed = len(to) > 0
	sum := sha256.New()
	out := &counter{w: io.MultiWriter(w, sum)}
	if _, err := out.Write(h.bytes()); err != nil {
		return f, err
	}
	if f.plain, err = writeBody(out, to, snapshot, frames); err != nil {
		return f, err
	}
	f.body = out.n - h.size()
	if _, err := out.Write(f.lengths()); err != nil {
		return f, err
	}
	sum.Sum(f.sum[:0])
	_, err = w.Write(f.sum[:])
	return f, err
}

func writeBody(w io.Writer, to []age.Recipient, snapshot io.Reader, frames io.Writer) (plain int64, err error) {
	inner, finish := w, func() error { return nil }
	if len(to) > 0 {
		sealing, err := age.Encrypt(w, to...)
		if err != nil {
			return 0, fmt.Errorf("encrypting: %w", err)
		}
		inner, finish = sealing, sealing.Close
	}
	// Concurrency 1 means that the encoder starts no goroutine.
	enc, err := zstd.NewWriter(io.MultiWriter(inner, frames), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window), zstd.WithEncoderCRC(true))
	if err != nil {
		return 0, fmt.Errorf("compressing: %w", err)
	}
	plain, err = io.Copy(enc, struct{ io.Reader }{snapshot})
	if cerr := enc.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return plain, err
	}
	return plain, finish()
}

// container is a complete container whose checksum was verified.
type container struct {
	head
	foot
	r io.ReaderAt
}

// openContainer reads a container of the given size and checks everything that needs no key.
func openContainer(r io.ReaderAt, size int64) (*container, error) {
	h, err := readHead(io.NewSectionReader(r, 0, size))
	if err != nil {
		return nil, err
	}
	c := &container{head: h, r: r}
	end := make([]byte, footSize)
	if size < h.size()+footSize {
		return nil, fmt.Errorf("%w: truncated in the footer", ErrDamaged)
	}
	if _, err := io.ReadFull(io.NewSectionReader(r, size-footSize, footSize), end); err != nil {
		return nil, short("footer", err)
	}
	c.plain, c.body = int64(binary.BigEndian.Uint64(end)), int64(binary.BigEndian.Uint64(end[8:]))
	copy(c.sum[:], end[16:])
	if err := c.check(sha256.New(), size); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *container) check(sum hash.Hash, size int64) error {
	if _, err := io.Copy(sum, io.NewSectionReader(c.r, 0, size-sha256.Size)); err != nil {
		return err
	}
	if !bytes.Equal(sum.Sum(nil), c.sum[:]) {
		return fmt.Errorf("%w: checksum mismatch", ErrDamaged)
	}
	if c.body != size-footSize-c.head.size() || c.plain < 0 || c.plain == math.MaxInt64 {
		return fmt.Errorf("%w: length mismatch", ErrDamaged)
	}
	return nil
}

// decode writes the snapshot to w. Every error is ErrDamaged, except errors of w and a missing
// identity.
func (c *container) decode(w io.Writer, with []age.Identity) error {
	body, err := c.unsealed(with)
	if err != nil {
		return err
	}
	dec, err := newDecoder(body)
	if err != nil {
		return err
	}
	defer dec.Close()
	out := &counter{w: w}
	// Reading one byte more shows if the snapshot is too long, and makes the decoder check its last
	// checksum.
	_, err = io.Copy(out, io.LimitReader(struct{ io.Reader }{dec}, c.plain+1))
	switch {
	case out.err != nil:
		return out.err
	case err != nil:
		return fmt.Errorf("%w: %v", ErrDamaged, err)
	case out.n != c.plain:
		return fmt.Errorf("%w: expected %d bytes", ErrDamaged, c.plain)
	}
	return nil
}

func newDecoder(frames io.Reader) (*zstd.Decoder, error) {
	dec, err := zstd.NewReader(frames, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(window), zstd.WithDecoderLowmem(true))
	if err != nil {
		return nil, fmt.Errorf("decompressing: %w", err)
	}
	return dec, nil
}

func (c *container) unsealed(with []age.Identity) (io.Reader, error) {
	body := io.NewSectionReader(c.r, c.head.size(), c.body)
	if !c.sealed {
		return body, nil
	}
	if len(with) == 0 {
		return nil, ErrIdentity
	}
	r, err := age.Decrypt(body, with...)
	if err != nil {
		return nil, unsealing(err)
	}
	return r, nil
}

func unsealing(err error) error {
	var none *age.NoIdentityMatchError
	if errors.As(err, &none) {
		return ErrIdentity
	}
	return fmt.Errorf("%w: %v", ErrDamaged, err)
}

// sealed is a small stored object: a value and the SHA-256 of its bytes in the file. A flipped
// letter in a claim would let another node create the cluster a second time.
type sealed struct {
	Value json.RawMessage `json:"value"`
	Sum   string          `json:"sha256"`
}

func seal(v any) ([]byte, error) {
	value, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	b, err := json.Marshal(sealed{value, sumOf(value)})
	if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	return append(b, '\n'), nil
}

// unseal decodes what seal wrote. Encoding the value again must give the same bytes.
func unseal[T any](name string, b []byte) (v T, err error) {
	var s sealed
	if err := json.Unmarshal(b, &s); err != nil {
		return v, fmt.Errorf("%s: %w: %v", name, ErrDamaged, err)
	}
	if s.Sum != sumOf(s.Value) {
		return v, fmt.Errorf("%s: %w: checksum mismatch", name, ErrDamaged)
	}
	var of struct{ Version int }
	switch err := json.Unmarshal(s.Value, &of); {
	case err != nil:
		return v, fmt.Errorf("%s: %w: %v", name, ErrDamaged, err)
	case of.Version > version:
		return v, fmt.Errorf("%s: %w (%d)", name, ErrVersion, of.Version)
	}
	if err := json.Unmarshal(s.Value, &v); err != nil {
		return v, fmt.Errorf("%s: %w: %v", name, ErrDamaged, err)
	}
	if again, err := seal(v); err != nil || !bytes.Equal(again, b) || of.Version != version {
		return v, fmt.Errorf("%s: %w: modified after it was written", name, ErrDamaged)
	}
	return v, nil
}

func sumOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}
