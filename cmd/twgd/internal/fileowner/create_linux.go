package fileowner

import (
	"errors"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// createAs sets the file system ids of all threads. The kernel then disables the capabilities that concern files, so
// they are restored afterwards; see capabilities(7).
func createAs(uid, gid uint32) error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var held [2]unix.CapUserData
	if err := unix.Capget(&header, &held[0]); err != nil {
		return os.NewSyscallError("capget", err)
	}
	const needed = 1<<unix.CAP_SETUID | 1<<unix.CAP_SETGID | 1<<unix.CAP_DAC_OVERRIDE | 1<<unix.CAP_FOWNER
	if held[0].Effective&needed != needed {
		return errors.New("the process lacks CAP_SETUID, CAP_SETGID, CAP_DAC_OVERRIDE or CAP_FOWNER")
	}
	if err := setID(unix.SYS_SETFSGID, gid); err != nil {
		return os.NewSyscallError("setfsgid", err)
	}
	if err := setID(unix.SYS_SETFSUID, uid); err != nil {
		return os.NewSyscallError("setfsuid", err)
	}
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_CAPSET, uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(&held[0])), 0); errno != 0 {
		return os.NewSyscallError("capset", errno)
	}
	return nil
}

// setID calls setfsuid or setfsgid. Both return the previous id even if they refuse, so only a second call shows success.
func setID(call uintptr, id uint32) error {
	for range 2 {
		previous, _, errno := syscall.AllThreadsSyscall(call, uintptr(id), 0, 0)
		switch {
		case errno == syscall.ENOTSUP:
			return errors.New("twgd was not built with CGO_ENABLED=0")
		case errno != 0:
			return errno
		case uint32(previous) == id:
			return nil
		}
	}
	return syscall.EPERM
}
