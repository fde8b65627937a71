package machineid

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
)

// Mount identifies a mount across reboots, which may change the names and numbers of devices.
type Mount struct {
	Point string
	Root  string // the directory of the file system that is mounted, for a bind mount or subvolume
}

// readMounts lists the mounts in the order in which they were made. It omits the placeholders of automounts.
func readMounts() ([]Mount, error) {
	table, err := mountinfo.GetMounts(nil)
	if err != nil {
		return nil, fmt.Errorf("list mounts: %w", err)
	}

	var mounts []Mount
	for _, m := range table {
		if m.FSType != "autofs" {
			mounts = append(mounts, Mount{Point: m.Mountpoint, Root: m.Root})
		}
	}
	return mounts, nil
}

// mountOf returns the mount that contains an existing directory.
func mountOf(dir string) (Mount, error) {
	resolved, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return Mount{}, err
	}
	mounts, err := readMounts()
	return containing(mounts, resolved), err
}

// containing returns the last mount at the longest prefix of path, or the zero Mount for the root file system.
func containing(mounts []Mount, path string) (found Mount) {
	for _, m := range mounts {
		if strings.HasPrefix(path+"/", m.Point+"/") && len(m.Point) >= len(found.Point) {
			found = m
		}
	}
	return found
}

func (m Mount) isMissingFrom(mounts []Mount) bool {
	return m.Point != "" && !slices.Contains(mounts, m)
}
