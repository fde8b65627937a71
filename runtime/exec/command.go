package exec

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/nearest"
	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/runtime"
)

// defaultPath is the PATH of a task whose environment has none.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// config is a task's config block.
type config struct {
	command string
	args    []string
}

// knownConfig lists the keys of a config block that mean something here.
func knownConfig() []string { return []string{"args", "command"} }

// laterConfig lists keys that Nomad's drivers of this kind know. Ignoring one would change what the user gets.
func laterConfig() []string {
	return []string{"cap_add", "cap_drop", "cgroup_v1_override", "cgroup_v2_override", "denied_envvars", "ipc_mode",
		"no_cgroups", "no_pivot_root", "oom_score_adj", "pid_mode", "task_user", "work_dir"}
}

// CheckConfig says what is wrong with a task's config block, without looking at the node.
func CheckConfig(block map[string]any) []runtime.ConfigProblem {
	_, problems := readConfig(block)
	return problems
}

// parseConfig reads a config block for a start. The error is ErrNotRetryable.
func parseConfig(block map[string]any) (config, error) {
	c, problems := readConfig(block)
	if len(problems) == 0 {
		return c, nil
	}
	errs := make([]error, len(problems))
	for i, p := range problems {
		errs[i] = p
	}
	return config{}, fmt.Errorf("%w: %w", errors.Join(errs...), runtime.ErrNotRetryable)
}

func readConfig(block map[string]any) (c config, problems []runtime.ConfigProblem) {
	missing := true
	say := func(key, text string) { problems = append(problems, runtime.ConfigProblem{Key: key, Text: text}) }
	for _, key := range slices.Sorted(maps.Keys(block)) {
		if block[key] == nil {
			continue
		}
		var err error
		switch key {
		case "command":
			c.command, err = values.Text(block[key])
		case "args":
			c.args, err = values.List(block[key])
		default:
			say(key, unknownKey(key))
			missing = missing && nearest.Name(key, knownConfig()) != "command"
		}
		if err != nil {
			say(key, err.Error())
		}
	}
	if missing && (block["command"] == nil || block["command"] == c.command && strings.TrimSpace(c.command) == "") {
		say("command", "missing; name the program to run")
	}
	if strings.ContainsRune(c.command, 0) {
		say("command", "holds a zero byte")
	}
	if i := slices.IndexFunc(c.args, func(s string) bool { return strings.ContainsRune(s, 0) }); i >= 0 {
		say(fmt.Sprintf("args[%d]", i), "holds a zero byte")
	}
	return c, problems
}

func unknownKey(key string) string {
	if slices.Contains(laterConfig(), key) {
		return "not supported by the exec driver yet; remove it"
	}
	if key == "image" {
		return "the exec driver runs programs of the node; for a container write driver = \"docker\""
	}
	if known := nearest.Name(key, knownConfig()); known != "" {
		return fmt.Sprintf("unknown key; did you mean %q?", known)
	}
	return "unknown key; the exec driver knows " + strings.Join(knownConfig(), " and ")
}

// findCommand finds the program file. A name with a slash is taken from the working directory, or from the task's local
// directory; one without is looked for in the local directory, the working directory, and then in the PATH of env.
func findCommand(command, dir, local string, env []string) (string, error) {
	path, _, err := searchCommand(command, dir, local, env)
	if err != nil {
		return "", fmt.Errorf("%w: %w", err, runtime.ErrNotRetryable)
	}
	return path, nil
}

// searchCommand is findCommand; unfit says why a file that it found cannot be executed.
func searchCommand(command, dir, local string, env []string) (path string, unfit, err error) {
	var places, search []string
	if filepath.IsAbs(command) {
		places = []string{""}
	} else {
		for _, p := range []string{local, dir} {
			if p != "" && p != "/" {
				places = append(places, p)
			}
		}
		if strings.Contains(command, "/") {
			slices.Reverse(places)
		} else {
			search = searchPath(env)
			places = append(places, search...)
		}
	}
	for _, place := range places {
		path := filepath.Join(place, command)
		err := checkExecutable(path)
		if err == nil {
			return path, nil, nil
		}
		if unfit == nil && !errors.Is(err, fs.ErrNotExist) {
			unfit = err
		}
	}
	switch {
	case unfit != nil:
		return "", unfit, fmt.Errorf("command %q: %w", command, unfit)
	case filepath.IsAbs(command):
		return "", nil, fmt.Errorf("command %q does not exist", command)
	case len(search) > 0:
		return "", nil, fmt.Errorf("command %q not found in the task's directories or its PATH %s", command,
			strings.Join(search, ":"))
	}
	return "", nil, fmt.Errorf("command %q not found in the task's directories", command)
}

func searchPath(env []string) []string {
	for _, e := range env {
		if path, ok := strings.CutPrefix(e, "PATH="); ok {
			return slices.DeleteFunc(filepath.SplitList(path), func(s string) bool { return !filepath.IsAbs(s) })
		}
	}
	return nil
}

func checkExecutable(path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return fmt.Errorf("%s is a directory", path)
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file", path)
	case info.Mode()&0o111 == 0:
		return fmt.Errorf("%s is not executable (mode %s): chmod +x it", path, info.Mode())
	}
	if err := unix.Access(path, unix.X_OK); err != nil {
		return fmt.Errorf("%s may not be executed by this user (mode %s)", path, info.Mode())
	}
	return nil
}

// lookupUser finds what a task's "user" means: a name or number, or two of them with a colon for the group. nil: the
// agent's.
func lookupUser(spec string) (*credential, error) {
	if spec == "" {
		return nil, nil
	}
	c, err := parseUser(spec)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, runtime.ErrNotRetryable)
	}
	if os.Geteuid() != 0 {
		if int(c.UID) == os.Geteuid() {
			return nil, nil
		}
		return nil, fmt.Errorf("run as user %q: the agent runs as user %d; start the agent as root: %w", spec,
			os.Geteuid(), runtime.ErrNotRetryable)
	}
	return c, nil
}

// home is the directory that a user calls home; one without an entry in the node's list has "/", as in a container.
func home(c *credential) string {
	uid := os.Geteuid()
	if c != nil {
		uid = int(c.UID)
	}
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil && u.HomeDir != "" {
		return u.HomeDir
	}
	return "/"
}

func parseUser(spec string) (*credential, error) {
	name, group, hasGroup := strings.Cut(spec, ":")
	u, err := user.Lookup(name)
	if _, bad := parseID(name); err != nil && bad == nil { // the library takes numbers that are too large for others
		if u, err = user.LookupId(name); err != nil {
			u, err = &user.User{Uid: name, Gid: name}, nil // a number that has no entry is good enough
		}
	}
	if err != nil {
		return nil, fmt.Errorf("unknown user %q", name)
	}
	c := &credential{}
	if c.UID, err = parseID(u.Uid); err == nil {
		c.GID, err = parseID(u.Gid)
	}
	if err != nil {
		return nil, fmt.Errorf("user %q: %w", name, err)
	}
	if u.Username != "" {
		ids, _ := u.GroupIds()
		for _, id := range ids {
			if n, err := parseID(id); err == nil {
				c.Groups = append(c.Groups, n)
			}
		}
	}
	if !hasGroup {
		return c, nil
	}
	if g, err := user.LookupGroup(group); err == nil {
		group = g.Gid
	}
	if c.GID, err = parseID(group); err != nil {
		return nil, fmt.Errorf("unknown group %q", group)
	}
	return c, nil
}

func parseID(s string) (uint32, error) {
	n, err := strconv.ParseUint(s, 10, 31)
	return uint32(n), err
}
