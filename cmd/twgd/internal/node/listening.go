package node

// listening returns the reasons why senders should use another node: a source that listens is still
// starting, or none of them works. One blocked stream does not take the senders from the others.
func (n *Node) listening() []string {
	if !n.ingests() {
		return nil
	}
	var reasons []string
	var working, starting bool
	for _, s := range n.streams.listeners() {
		reason := s.NotReady()
		if reason == "" {
			working = true
			continue
		}
		reasons = append(reasons, s.Name()+": "+reason)
		if s.Status().State == "starting" {
			starting = true
		}
	}
	if working && !starting {
		return nil
	}
	return reasons
}

// listeners returns the streams whose sources accept connections.
func (s *streams) listeners() (out []*running) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.list {
		if r.listens {
			out = append(out, r)
		}
	}
	return out
}
