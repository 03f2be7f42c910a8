package scalar

import (
	"errors"
	"net/netip"
	"strconv"
	"strings"
)

// An inet or a cidr is a string that sorts as it does in PostgreSQL: its size in bytes, its network,
// the length of its mask, and its address.

func packInet(m Memory, p netip.Prefix) (string, error) {
	size := p.Addr().BitLen() / 8
	return build(m, 2+2*size, func(b []byte) []byte {
		b, _ = p.Masked().Addr().AppendBinary(append(b, byte(size))) // it never fails
		b, _ = p.Addr().AppendBinary(append(b, byte(p.Bits())))
		return b
	})
}

// Prefix returns the address and the mask of an inet.
func Prefix(s string) netip.Prefix {
	size := int(s[0])
	address, _ := netip.AddrFromSlice(Bytes(s[2+size:]))
	return netip.PrefixFrom(address, int(s[1+size]))
}

var (
	errInet = errors.New("invalid input for type inet")
	errCIDR = errors.New("invalid input for type cidr: the address has bits set beyond its mask")
	errMask = errors.New("invalid mask length")
)

// SetMask changes the length of the mask. -1 is the longest.
func SetMask(m Memory, s string, bits int64) (string, error) {
	address := Prefix(s).Addr()
	if bits == -1 {
		bits = int64(address.BitLen())
	} else if bits < 0 || bits > int64(address.BitLen()) {
		return "", errMask
	}
	return packInet(m, netip.PrefixFrom(address, int(bits)))
}

// ParseInet reads an address with an optional mask.
func ParseInet(m Memory, s string) (string, error) {
	host, mask, masked := strings.Cut(s, "/")
	address, err := netip.ParseAddr(host)
	bits := uint64(address.BitLen())
	if err == nil && masked {
		bits, err = strconv.ParseUint(mask, 10, 8)
	}
	if err != nil || address.Zone() != "" || int(bits) > address.BitLen() {
		return "", errInet
	}
	return packInet(m, netip.PrefixFrom(address, int(bits)))
}

// ParseCIDR is ParseInet for a network.
func ParseCIDR(m Memory, s string) (string, error) {
	s, err := ParseInet(m, s)
	if err == nil && Prefix(s) != Prefix(s).Masked() {
		return "", errCIDR
	}
	return s, err
}

// Network clears the bits beyond the mask.
func Network(m Memory, s string) (string, error) { return packInet(m, Prefix(s).Masked()) }

// inetText is the most bytes in the text of an inet.
const inetText = 50

// Host returns the text of the address without its mask.
func Host(m Memory, s string) (string, error) { return build(m, inetText, Prefix(s).Addr().AppendTo) }

// WithMask returns the text of the address and its mask.
func WithMask(m Memory, s string) (string, error) { return build(m, inetText, Prefix(s).AppendTo) }

// InetText omits the mask of a single address.
func InetText(m Memory, s string) (string, error) {
	if Prefix(s).IsSingleIP() {
		return Host(m, s)
	}
	return WithMask(m, s)
}
