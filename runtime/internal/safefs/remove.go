package safefs

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/mountsafe"
)

// RemoveTree removes a directory tree. It unmounts anything that is still mounted below it instead of deleting the
// contents, which may belong to the host.
func RemoveTree(path string) error {
	if mountsafe.Detects() {
		return mountsafe.DetachAndRemove(path)
	}
	return removeByMountTable(path)
}

// removeByMountTable is RemoveTree for kernels on which only the mount table identifies mount points.
func removeByMountTable(path string) error {
	mounts, err := MountsBelow(path)
	if err != nil {
		return err
	}
	for _, m := range mounts {
		if err := unix.Unmount(m, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
			return fmt.Errorf("unmount %s: %w", m, err)
		}
	}
	if len(mounts) > 0 {
		if mounts, err = MountsBelow(path); err != nil {
			return err
		}
		if len(mounts) > 0 {
			return fmt.Errorf("remove %s: %s is still mounted", path, mounts[0])
		}
	}
	return mountsafe.RemoveAll(path)
}

// MountsBelow returns the mount points at or below path, innermost first.
func MountsBelow(path string) ([]string, error) {
	f, err := os.Open("/proc/self/mountinfo")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var out []string
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) < 5 {
			continue
		}
		mountPoint := unescapeMount(fields[4])
		if mountPoint == path || strings.HasPrefix(mountPoint, path+"/") {
			out = append(out, mountPoint)
		}
	}
	slices.Reverse(out)
	return out, lines.Err()
}

// unescapeMount undoes the octal escapes of mountinfo, see proc(5).
func unescapeMount(s string) string {
	if !strings.Contains(s, `\`) {
		return s
	}
	return strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace(s)
}
