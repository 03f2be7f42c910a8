//go:build e2e && linux

// Command slowmotion makes each thread of a running process take a multiple of its CPU time, so that a small machine
// can stand in for a large one:
//
//	slowmotion FACTOR PID
//
// At a factor of 8, a thread needs an eighth of a core, and 16 busy threads run side by side on two cores as they would
// on 16. The process needs no change, so a released binary can be measured. The caller must stretch the timers of the
// process and the delays of its servers by the same factor.
//
// The kernel signals a thread after each quantum of its CPU time. Because the thread is traced, the signal stops it, and
// it is held until its debt is paid. That needs root, or kernel.perf_event_paranoid=1 and kernel.yama.ptrace_scope=0.
//
// When the process has ended, slowmotion prints the share of the stretched time by which threads were too slow because
// the machine was overloaded.
package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"sync"
	"time"
)

func main() {
	late, err := run(os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "slowmotion:", err)
		os.Exit(1)
	}
	fmt.Println(late)
}

func run(args []string) (late float64, err error) {
	if len(args) != 2 {
		return 0, errors.New("usage: slowmotion FACTOR PID")
	}
	factor, factorErr := strconv.Atoi(args[0])
	pid, pidErr := strconv.Atoi(args[1])
	if err := errors.Join(factorErr, pidErr); err != nil {
		return 0, err
	}
	s := slowdown{pid: pid, factor: factor, known: map[int]bool{}, failed: make(chan error, 1)}
	if err := s.follow(); err != nil {
		return 0, err
	}
	s.running.Wait()
	return lateShare(s.accounts), nil
}

// slowdown has one goroutine for each thread of a process.
type slowdown struct {
	pid, factor int
	known       map[int]bool
	accounts    []*account
	running     sync.WaitGroup
	failed      chan error // takes the first error
}

// searchEvery is for how long a new thread can run at full speed.
const searchEvery = 10 * time.Millisecond

// follow slows each new thread until the process has ended.
func (s *slowdown) follow() error {
	for {
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", s.pid))
		if errors.Is(err, fs.ErrNotExist) || hasEnded(err) {
			return nil
		} else if err != nil {
			return err
		}
		for _, entry := range threads {
			if id, err := strconv.Atoi(entry.Name()); err == nil && !s.known[id] {
				s.add(id)
			}
		}
		select {
		case err := <-s.failed:
			return err
		case <-time.After(searchEvery):
		}
	}
}

func (s *slowdown) add(id int) {
	a := &account{factor: time.Duration(s.factor)}
	s.known[id] = true
	s.accounts = append(s.accounts, a)
	s.running.Go(func() {
		if err := slowThread(id, a); err != nil && !hasEnded(err) {
			select {
			case s.failed <- fmt.Errorf("thread %d: %w", id, err):
			default:
			}
		}
	})
}
