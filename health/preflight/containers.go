//go:build linux

package preflight

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
)

// Runc describes the location of the runc binary.
type Runc struct {
	Path       string // "" if it was not found
	Configured string // the path in the configuration, if any
}

// findProgram returns the path of a program, or "" if it is not installed. It searches PATH and the system directories,
// which a user's PATH may lack.
func findProgram(name string) string {
	for _, dir := range []string{"", "/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"} {
		if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
			return path
		}
	}
	return ""
}

func findRunc(configured string) Runc {
	if configured == "" {
		return Runc{Path: findProgram("runc")}
	}
	path, _ := exec.LookPath(configured)
	return Runc{Path: path, Configured: configured}
}

func checkRunc(r Runc) api.Finding {
	if r.Path != "" {
		return finding(NameRunc, api.FindingOK, "installed at %s", r.Path)
	}
	f := finding(NameRunc, api.FindingFailed, "%s is not installed, so containers cannot run",
		cmp.Or(r.Configured, "runc"))
	if r.Configured != "" {
		return withFix(f, "Install runc there, or correct its path in the drivers block of the configuration.")
	}
	return withFix(f, "Install the runc package. On Debian and Ubuntu:", "apt install runc")
}

// Cgroups describes the cgroup file systems.
type Cgroups struct {
	Version     int // 0 if none is mounted
	Controllers []string
}

func readCgroups(root string) Cgroups {
	if text, err := os.ReadFile(filepath.Join(root, "cgroup.controllers")); err == nil {
		return Cgroups{Version: 2, Controllers: strings.Fields(string(text))}
	}
	var c Cgroups
	found, _ := filepath.Glob(filepath.Join(root, "*", "tasks")) // the pattern is valid
	for _, path := range found {
		c.Version = 1
		c.Controllers = append(c.Controllers, strings.Split(filepath.Base(filepath.Dir(path)), ",")...)
	}
	return c
}

func checkCgroups(c Cgroups) api.Finding {
	if c.Version == 0 {
		return withFix(finding(NameCgroups, api.FindingFailed, "no cgroup file system is mounted at /sys/fs/cgroup, "+
			"so containers cannot run"), "Mount it:", "mount -t cgroup2 none /sys/fs/cgroup")
	}
	missing := slices.DeleteFunc([]string{"cpu", "cpuset", "memory", "pids"}, func(name string) bool {
		return slices.Contains(c.Controllers, name)
	})
	if len(missing) == 0 {
		return finding(NameCgroups, api.FindingOK, "v%d with cpu, cpuset, memory and pids", c.Version)
	}
	f := finding(NameCgroups, api.FindingFailed,
		"cgroup v%d is missing controllers needed for task resource limits: %s",
		c.Version, List(missing))
	if slices.Equal(missing, []string{"cpuset"}) { // only tasks with reserved cores need it
		f.Status = api.FindingWarning
	}
	return withFix(f, "Remove any cgroup_disable from the kernel command line (on a Raspberry Pi, add "+
		"cgroup_enable=memory) and reboot. In a container, delegate the controllers to it.")
}
