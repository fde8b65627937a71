package pool

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

func (k *kernel) probe() error {
	if err := probePrivileges(); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Dir(k.dir)); err != nil {
		return fmt.Errorf("the directory for the storage pool is not available: %w", err)
	}
	control, err := os.OpenFile(loopControl, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("loop devices are not available (%w); run modprobe loop", err)
	}
	_ = control.Close() // nothing was written
	if err := probeKernel(); err != nil {
		return err
	}
	if _, err := findTool("mkfs.ext4"); err != nil {
		return err
	}
	if k.native() || exists(k.image()) {
		return nil
	}
	if _, err := findTool("mkfs.xfs"); err != nil {
		return err
	}
	limit, err := k.limit()
	if err == nil && limit < minImageSize {
		err = fmt.Errorf("the file system of %s has too little free space for a storage pool", filepath.Dir(k.dir))
	}
	return err
}

func probePrivileges() error {
	uidMap, err := os.ReadFile("/proc/self/uid_map")
	switch {
	case os.Geteuid() != 0:
		return errors.New("the agent does not run as root")
	case err == nil && !slices.Equal(strings.Fields(string(uidMap)), []string{"0", "0", "4294967295"}):
		return errors.New("the agent runs in a user namespace, which cannot mount disk images")
	case !hasCapability(unix.CAP_SYS_ADMIN):
		return errors.New("the agent lacks the capability CAP_SYS_ADMIN")
	}
	return nil
}

func hasCapability(c uint) bool {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err == nil && sets[c/32].Effective&(1<<(c%32)) != 0
}

func probeKernel() error {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return err
	}
	release := unix.ByteSliceToString(name.Release[:])
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err == nil && (major < 5 || major == 5 && minor < 10) {
		return fmt.Errorf("storage pools need Linux 5.10 or newer, and this is %s", release)
	}
	loaded, err := os.ReadFile("/proc/filesystems")
	if err != nil {
		return err
	}
	for _, fsType := range []string{"ext4", "xfs"} {
		if bytes.Contains(loaded, []byte("\t"+fsType+"\n")) {
			continue
		}
		modules, _ := os.ReadFile("/lib/modules/" + release + "/modules.dep") // missing if there are no modules
		if !bytes.Contains(modules, []byte("/"+fsType+".ko")) {
			return fmt.Errorf("the kernel does not support %s; install its module and run modprobe %[1]s", fsType)
		}
	}
	return nil
}

// supportsReflinks reports whether dir is on XFS with reflinks, and with blocks that images are aligned to.
func supportsReflinks(dir string) bool {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil || st.Type != unix.XFS_SUPER_MAGIC || st.Bsize > blockSize {
		return false
	}
	var fds [2]int
	for i := range fds {
		fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return false
		}
		defer unix.Close(fd) // empty and unnamed
		fds[i] = fd
	}
	return unix.IoctlFileClone(fds[0], fds[1]) == nil
}
