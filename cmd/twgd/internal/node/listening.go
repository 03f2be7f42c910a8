package node

import "slices"

// listening returns the reasons why senders should use another node: a source that listens is still
// starting, or none of them works. One blocked stream does not take the senders from the others.
func (n *Node) listening() []string {
	if !n.ingests() {
		return nil
	}
	var reasons []string
	var working, starting bool
	for _, s := range n.streams.runs() {
		if !s.listens {
			continue
		}
		reason := s.notReady()
		if reason == "" {
			working = true
			continue
		}
		reasons = append(reasons, s.Name()+": "+reason)
		if state := s.Status().State; state == "starting" || state == "running" {
			starting = true
		}
	}
	if working && !starting {
		return nil
	}
	return reasons
}

// notReady is Stream.NotReady, with the state of the listener. During a restart, that accepts requests, so a load balancer
// must not remove all nodes at once.
func (r *running) notReady() string {
	bridging, waiting := r.listener.State()
	reason := r.NotReady()
	switch {
	case bridging && (waiting || r.restarting.Load()):
		return ""
	case waiting && reason == "":
		return "reading the identities of recent requests"
	}
	return reason
}

// runs returns the streams at present.
func (s *streams) runs() []*running {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.list)
}
