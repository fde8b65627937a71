package compose

import (
	"path"
	"slices"
	"strings"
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

// noteNodePath reports a path that is mounted from the node. For data, the user has to choose that.
func (c *converter) noteNodePath(at, name string) {
	const choices = "add `--host-paths volumes` to keep its data in a volume of the cluster, or `--host-paths node` " +
		"to mount that path of whichever node runs the service"

	c.prereqs.HostPaths = true
	exists := name + " is a path on the node: it must exist on every node that may run the task"
	switch undecided := c.in.HostPaths == "" && isDataDirectory(c.portablePath(name)) && !c.in.standalone(); {
	case undecided && c.in.Apply:
		c.refuse(at, name+" is a directory outside the project", choices)
	case undecided:
		c.note(at, exists+"; "+choices)
	case !isOrBelow(name, "/etc") && !isOrBelow(name, "/dev"):
		c.note(at, exists)
	}
}
