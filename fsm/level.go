package fsm

import (
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/fsm/settings"
)

// HighestLevel returns the highest feature level that this program supports. A cluster's active level is
// the setting settings.FeatureLevel. A change to commands, replies, the checksum or snapshots needs
// a new level, and must stay unused below it.
func HighestLevel() int { return len(lastOps) - 1 }

// MaxLevel is the highest feature level of the releases 0.2.0 to 0.6.0.
//
// Deprecated: The value of a released constant cannot change. Use HighestLevel.
const MaxLevel int = 1

// levelPlainSums is the level from which the checksum omits the text of a members refusal, so that
// releases may word it differently.
const levelPlainSums = 1

// LevelSeals is the level from which the log may hold settings.Seal. A leader of an earlier release
// would ignore it.
const LevelSeals = 2

// lastOps has, for each feature level, the highest operation code of each route.
var lastOps = [...]map[byte]byte{
	0: {RouteMembers: 10, RouteLease: 5, RouteSettings: 1, RouteDedup: 2},
	1: {RouteMembers: 10, RouteLease: 5, RouteSettings: 1, RouteDedup: 2},
	2: {RouteMembers: 10, RouteLease: 5, RouteSettings: 1, RouteDedup: 2},
}

var (
	// ErrCommand means that a command does not exist at the cluster's feature level.
	ErrCommand = errors.New("unknown command")
	// ErrHalted means that the log contains something that this program cannot apply. The state
	// machine has stopped there, because skipping it would make this replica differ from the others.
	ErrHalted = errors.New("the cluster log requires a later version of twgd")
)

// Admit returns ErrRoute or ErrCommand, wrapped, if a command must not enter the log at the active
// feature level. It returns ErrHalted after the state machine has stopped.
func (f *FSM) Admit(route byte, cmd []byte) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.mu.halted != nil {
		return f.mu.halted
	}
	return admit(f.mu.level(), route, cmd)
}

// Halted returns ErrHalted, wrapped, if the state machine has stopped, and otherwise nil.
func (f *FSM) Halted() error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.mu.halted
}

// admit checks the route, format and operation code. No release uses the value 0 for them, so
// such a command is malformed rather than unknown, and its table rejects it.
func admit(level int, route byte, cmd []byte) error {
	last, ok := lastOps[level][route]
	if !ok {
		return fmt.Errorf("%w %d", ErrRoute, route)
	}
	if route != RouteSettings && len(cmd) > 0 { // settings commands have no format byte
		if cmd[0] > 1 {
			return fmt.Errorf("%w: format %d for table %d at feature level %d", ErrCommand, cmd[0], route, level)
		}
		cmd = cmd[1:]
	}
	if len(cmd) > 0 && cmd[0] > last {
		return fmt.Errorf("%w: operation %d for table %d at feature level %d", ErrCommand, cmd[0], route, level)
	}
	return nil
}

func (s *state) level() int { return s.tables.Settings.Level() }

// halt stops the state machine at a log index.
func (s *state) halt(index uint64, cause error) error {
	s.halted = fmt.Errorf("%w: entry %d: %w", ErrHalted, index, cause)
	return s.halted
}

// checkLevel stops the state machine if the cluster is at a level that this program lacks.
func (s *state) checkLevel() {
	if level := s.level(); level > HighestLevel() {
		s.halt(s.index, fmt.Errorf("%s is %d, and this version supports up to %d", settings.FeatureLevel, level, HighestLevel()))
	}
}

// summed returns the part of a reply that the checksum covers.
func summed(level int, route byte, reply []byte) []byte {
	if route == RouteMembers && level >= levelPlainSums {
		return reply[:min(len(reply), 1)]
	}
	return reply
}
