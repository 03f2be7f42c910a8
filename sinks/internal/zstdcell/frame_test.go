package zstdcell

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/zstd"
)

var decoder, _ = zstd.NewReader(nil)

// roundTrip returns the size of the frame.
func roundTrip(t *testing.T, e *Encoder, src []byte, p Pattern) int {
	t.Helper()
	const before = "before"
	frame, kept := bytes.CutPrefix(e.Append([]byte(before), src, p), []byte(before))
	got, err := decoder.DecodeAll(frame, nil)
	if err != nil || !kept || !bytes.Equal(got, src) {
		t.Fatalf("%d bytes with %+v decode to %d other bytes: %v", len(src), p, len(got), err)
	}
	frame[len(frame)-1]++
	if _, err := decoder.DecodeAll(frame, nil); err == nil {
		t.Fatal("a wrong checksum is accepted")
	}
	return len(frame)
}

// withPattern returns so many bytes that follow a pattern, except for some that break it.
func withPattern(random *rand.Rand, p Pattern, size, breaks int) []byte {
	src, alphabet := make([]byte, size), 1<<random.IntN(9)
	for i := p.Start; i < size; i++ {
		src[i] = byte((i - p.Start) % p.Width())
		if int(src[i]) < p.Varying {
			src[i] = byte(random.IntN(alphabet))
		}
	}
	for range min(breaks, size) {
		src[random.IntN(size)]++
	}
	return src
}

// eachExample calls f with data for every length of literals and of matches, in one block and in several.
func eachExample(f func(src []byte, p Pattern)) {
	random := rand.New(rand.NewPCG(1, 2))
	for varying := 1; varying <= maxVarying; varying++ {
		p := Pattern{Start: random.IntN(50), Varying: varying, Same: minSame + (varying-1)%(maxSame-minSame+1)}
		f(withPattern(random, p, random.IntN(20_000), random.IntN(50)), p)
		f(withPattern(random, p, maxBlock+random.IntN(maxBlock), random.IntN(2)), p)
	}
}

func TestEveryPatternRoundTrips(t *testing.T) {
	var e Encoder
	eachExample(func(src []byte, p Pattern) { roundTrip(t, &e, src, p) })
}

func FuzzFramesRoundTrip(f *testing.F) {
	f.Add([]byte{}, uint64(0), uint32(0), uint8(0), uint8(0), uint8(0))
	f.Add([]byte("levels"), uint64(1), uint32(300_000), uint8(0), uint8(0), uint8(0))
	f.Add(make([]byte, 500), uint64(2), uint32(9000), uint8(2), uint8(2), uint8(30))
	f.Fuzz(func(t *testing.T, data []byte, seed uint64, size uint32, varying, same, breaks uint8) {
		var e Encoder
		p := Pattern{Varying: 1 + int(varying)%maxVarying, Same: minSame + int(same)%(maxSame-minSame+1)}
		src := append(bytes.Clone(data), withPattern(rand.New(rand.NewPCG(seed, 0)), p, int(size%(3*maxBlock)), int(breaks))...)
		roundTrip(t, &e, src, p) // the data is taken for cells
		p.Start = len(data)
		roundTrip(t, &e, src, p)
		if p := OfIntegers(src, 0); p.Valid() {
			roundTrip(t, &e, src, p)
		}
	})
}

func TestPatternsFindTheBytesThatVary(t *testing.T) {
	const values = 20_000
	random := rand.New(rand.NewPCG(1, 2))
	var integers, strings, noise []byte
	for range values {
		integers = binary.LittleEndian.AppendUint64(integers, 1<<50+random.Uint64N(1<<24))
		strings = fmt.Appendf(binary.LittleEndian.AppendUint32(strings, 11), "id-%08x", random.Uint32())
		noise = binary.LittleEndian.AppendUint64(noise, random.Uint64())
	}
	if size := roundTrip(t, new(Encoder), integers, OfIntegers(integers, 0)); size > 3.05*values {
		t.Errorf("integers with 3 random bytes take %d bytes", size)
	}
	if size := roundTrip(t, new(Encoder), strings, OfStrings(strings, 0, 15)); size > 4.05*values {
		t.Errorf("strings with 4 random bytes take %d bytes", size)
	}
	if p := OfIntegers(noise, 0); p.Valid() {
		t.Errorf("random integers have the pattern %+v", p)
	}
}
