package compose

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

func isTimezoneFile(name string) bool { return name == "/etc/localtime" || name == "/etc/timezone" }

// isDataDirectory reports whether an absolute path is an application's directory, as opposed to a file or a part of the
// operating system. Only the name counts, so that a project converts alike on all machines.
func isDataDirectory(name string) bool {
	const (
		trees = "/bin /boot /dev /etc /lib /lib64 /proc /run /sbin /sys /tmp/.X11-unix /usr/bin /usr/lib " +
			"/usr/local/bin /usr/sbin /usr/share /usr/src /var/lib/containerd /var/lib/dbus /var/lib/docker " +
			"/var/log/journal /var/run"
		parents = "/ /home /tmp /usr /var /var/lib /var/log"
	)
	inTree := func(dir string) bool { return isOrBelow(name, dir) }
	system := slices.ContainsFunc(strings.Fields(trees), inTree) || slices.Contains(strings.Fields(parents), name)
	return !system && !hasFileName(name)
}

// hasFileName reports whether the name of a path suggests a file.
func hasFileName(name string) bool {
	const files = ".cer .cfg .cnf .conf .crt .db .env .html .ini .js .json .key .log .pem .php .properties .py .rb " +
		".sh .sock .socket .sql .sqlite .sqlite3 .toml .txt .xml .yaml .yml"
	return slices.Contains(strings.Fields(files), path.Ext(name)) || path.Base(name) == "Caddyfile"
}

// OutsidePathsError is the refusal of a project that needs nothing but a value for Input.HostPaths.
type OutsidePathsError struct {
	Paths []string // the directories outside the project
	err   error
}

// Error names each directory, and the flag that decides about it.
func (e *OutsidePathsError) Error() string { return e.err.Error() }

// becomesVolume reports whether a path outside the project is kept in a volume.
func (c *converter) becomesVolume(name string) bool {
	portable := c.portablePath(name)
	switch {
	case !isDataDirectory(portable):
		return false
	case c.in.HostPaths != "" || !c.in.Apply:
		return c.in.HostPaths == "volumes"
	}

	// An application's hidden directory in the user's home, such as ~/.app, needs no choice while it has no files: no
	// node has that home, and Docker would start with an empty directory too.
	below, isHidden := strings.CutPrefix(portable, "~/.")
	top, _, _ := strings.Cut(below, "/")
	if c.in.Stored == nil {
		return isHidden && lacksFiles(filepath.FromSlash(name))
	}

	isBelow := func(r state.VolumeRequest) bool { return isOrBelow(r.Origin, c.project.Name+":~/."+top) }
	mounts := func(g state.TaskGroup) bool { return slices.ContainsFunc(g.VolumeRequests(), isBelow) }
	return isHidden && slices.ContainsFunc(c.in.Stored.TaskGroups, mounts)
}

// noteNodePath reports a path that is mounted from the node. For data, the user has to choose that.
func (c *converter) noteNodePath(at, name string) {
	const choices = "add `--host-paths volumes` to keep its data in a volume of the cluster, or `--host-paths node` " +
		"to mount that path of whichever node runs the service"

	c.prereqs.HostPaths = true
	exists := name + " is a path on the node: it must exist on every node that may run the task"
	switch undecided := c.in.HostPaths == "" && isDataDirectory(c.portablePath(name)) && !c.in.standalone(); {
	case undecided && c.in.Apply:
		c.outside = append(c.outside, name)
		c.refuse(at, name+" is a directory outside the project", choices)
	case undecided:
		c.note(at, exists+"; "+choices)
	case !isOrBelow(name, "/etc") && !isOrBelow(name, "/dev"):
		c.note(at, exists)
	}
}
