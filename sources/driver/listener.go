package driver

import "net/netip"

// ListenAddress returns the address that the origin has bound, or the zero value.
func (s *source) ListenAddress() netip.AddrPort {
	if origin, ok := s.origin.(interface{ ListenAddress() netip.AddrPort }); ok {
		return origin.ListenAddress()
	}
	return netip.AddrPort{}
}
