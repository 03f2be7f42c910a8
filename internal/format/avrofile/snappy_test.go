package avrofile

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/snappy"
)

func TestPiecesOfASnappyBlockAreOneStandardBlock(t *testing.T) {
	random := make([]byte, 2*snappyPiece+1)
	rand.NewChaCha8([32]byte{1}).Read(random)
	repeating := bytes.Repeat(random[:1000], 3*snappyPiece/1000)
	for _, plain := range [][]byte{nil, repeating[:snappyPiece], repeating, random} {
		packed, err := snappyCodec{}.Compress([]byte("head"), plain)
		if err != nil {
			t.Fatal(err)
		}
		block, kept := bytes.CutPrefix(packed, []byte("head"))
		standard, err := snappy.DecodeStrict(nil, block[:len(block)-4])
		if !kept || err != nil || !bytes.Equal(standard, plain) {
			t.Errorf("%d bytes become %d without the extensions of S2, error %v", len(plain), len(standard), err)
		}
		if got, err := (snappyCodec{}).Decompress(nil, block, MaxBlock); err != nil || !bytes.Equal(got, plain) {
			t.Errorf("%d bytes become %d, error %v", len(plain), len(got), err)
		}
	}
}
