//go:build e2e && linux

package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// hasEnded reports whether an error means that the thread no longer exists.
func hasEnded(err error) bool {
	return errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ECHILD) || errors.Is(err, unix.ENOENT)
}

// slowThread holds a thread after each quantum, until the thread ends.
func slowThread(id int, a *account) error {
	runtime.LockOSThread() // only the thread that has attached may trace
	stats, err := os.Open(fmt.Sprintf("/proc/%d/schedstat", id))
	if err != nil {
		return err
	}
	defer stats.Close()
	a.last, err = readUsage(stats)
	if err != nil {
		return err
	}
	if err := unix.PtraceSeize(id); err != nil {
		return fmt.Errorf("trace: %w", err)
	}
	clock, err := signalEachQuantum(id)
	if err != nil {
		return fmt.Errorf("watch the CPU time: %w", err)
	}
	defer unix.Close(clock)
	for {
		signal, err := awaitSignal(id)
		if err != nil {
			return err
		}
		if signal == unix.SIGIO {
			signal = 0 // the process does not get it
			err = hold(stats, a)
		}
		if err := errors.Join(err, unix.PtraceCont(id, int(signal))); err != nil {
			return err
		}
	}
}

// awaitSignal returns when a signal has stopped a traced thread.
func awaitSignal(id int) (unix.Signal, error) {
	for {
		var status unix.WaitStatus
		switch _, err := unix.Wait4(id, &status, unix.WALL, nil); {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return 0, err
		case status.Stopped():
			return status.StopSignal(), nil
		default:
			return 0, unix.ESRCH
		}
	}
}

// hold sleeps for the debt of a stopped thread.
func hold(stats *os.File, a *account) error {
	began := time.Now()
	now, err := readUsage(stats)
	if err != nil {
		return err
	}
	pause := unix.NsecToTimespec(int64(a.charge(now)))
	_ = unix.Nanosleep(&pause, nil) // if it is interrupted, the rest remains as debt
	a.held(time.Since(began))
	return nil
}

func readUsage(stats *os.File) (u usage, err error) {
	var text [64]byte
	n, err := stats.ReadAt(text[:], 0)
	if err != nil && err != io.EOF {
		return u, err
	}
	_, err = fmt.Sscan(string(text[:n]), &u.ran, &u.queued)
	return u, err
}

// signalEachQuantum makes the kernel send SIGIO to a thread after each quantum, until the returned descriptor is closed.
// A POSIX timer would only be as exact as the kernel's tick.
func signalEachQuantum(id int) (clock int, err error) {
	event := unix.PerfEventAttr{Type: unix.PERF_TYPE_SOFTWARE, Config: unix.PERF_COUNT_SW_TASK_CLOCK, Sample: uint64(quantum), Wakeup: 1}
	event.Size = uint32(unsafe.Sizeof(event))
	clock, err = unix.PerfEventOpen(&event, id, -1, -1, unix.PERF_FLAG_FD_CLOEXEC)
	if err != nil {
		return 0, err
	}
	const oneThread = 0 // F_OWNER_TID
	owner := struct{ kind, id int32 }{oneThread, int32(id)}
	if _, _, errno := unix.Syscall(unix.SYS_FCNTL, uintptr(clock), unix.F_SETOWN_EX, uintptr(unsafe.Pointer(&owner))); errno != 0 {
		return 0, errors.Join(errno, unix.Close(clock))
	}
	if _, err := unix.FcntlInt(uintptr(clock), unix.F_SETFL, unix.O_ASYNC); err != nil {
		return 0, errors.Join(err, unix.Close(clock))
	}
	return clock, nil
}
