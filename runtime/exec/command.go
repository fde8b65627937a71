package exec

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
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
	workDir string // "" means the task's directory
}

// supportedKeys returns the config keys that the driver supports.
func supportedKeys() []string { return []string{"args", "command", "work_dir"} }

// ignoredKeys maps the other keys of Nomad's exec and raw_exec drivers to what happens instead.
func ignoredKeys() map[string]string {
	const (
		capabilities = "the task has the capabilities of its user: all for root, and otherwise none"
		cgroup       = "the task runs in its own cgroup, with the limits of its resources block"
		namespaces   = "the task has its own PID and IPC namespaces on nodes that support them"
	)
	return map[string]string{
		"cap_add": capabilities, "cap_drop": capabilities, "cgroup_v1_override": cgroup, "cgroup_v2_override": cgroup,
		"ipc_mode": namespaces, "pid_mode": namespaces,
		"denied_envvars": "tasks do not inherit the agent's environment, and get all of their own variables",
		"oom_score_adj":  "the task has the default OOM score",
	}
}

// ConfigWarnings returns a warning for each key of a config block that the driver accepts but ignores.
func ConfigWarnings(block map[string]any) (warnings []runtime.ConfigProblem) {
	for _, key := range slices.Sorted(maps.Keys(block)) {
		if reason, ignored := ignoredKeys()[key]; ignored && block[key] != nil && block[key] != "private" {
			warnings = append(warnings, runtime.ConfigProblem{Key: key, Text: "ignored: " + reason})
		}
	}
	return warnings
}

// readWorkDir decodes work_dir, which must be absolute once it is interpolated.
func readWorkDir(v any) (string, error) {
	dir, err := values.String(v)
	if err == nil && dir != "" && !filepath.IsAbs(dir) && !strings.HasPrefix(dir, "${") {
		err = fmt.Errorf("must be an absolute path, such as ${NOMAD_TASK_DIR}/app, not %q", values.Truncate(dir))
	}
	return dir, err
}

// CheckConfig validates a task's config block without access to a node.
func CheckConfig(block map[string]any) []runtime.ConfigProblem {
	_, problems := readConfig(block)
	return problems
}

// parseConfig decodes a config block when a task starts. The error wraps ErrNotRetryable.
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
	addProblem := func(key, text string) { problems = append(problems, runtime.ConfigProblem{Key: key, Text: text}) }
	for _, key := range slices.Sorted(maps.Keys(block)) {
		if block[key] == nil || ignoredKeys()[key] != "" {
			continue
		}
		var err error
		switch key {
		case "command":
			c.command, err = values.String(block[key])
		case "args":
			c.args, err = values.List(block[key])
		case "work_dir":
			c.workDir, err = readWorkDir(block[key])
		default:
			addProblem(key, unknownKey(key))
			missing = missing && nearest.Name(key, supportedKeys()) != "command"
		}
		if err != nil {
			addProblem(key, err.Error())
		}
	}
	isBlank := block["command"] == nil || block["command"] == c.command && strings.TrimSpace(c.command) == ""
	if missing && isBlank {
		addProblem("command", "missing; specify the program to run")
	}
	if strings.ContainsRune(c.command, 0) {
		addProblem("command", "contains a NUL byte")
	}
	if i := slices.IndexFunc(c.args, func(s string) bool { return strings.ContainsRune(s, 0) }); i >= 0 {
		addProblem(fmt.Sprintf("args[%d]", i), "contains a NUL byte")
	}
	return c, problems
}

func unknownKey(key string) string {
	if key == "image" {
		return "the exec driver runs programs installed on the node; to run a container, set driver = \"docker\""
	}
	if known := nearest.Name(key, supportedKeys()); known != "" {
		return fmt.Sprintf("unknown key; did you mean %q?", known)
	}
	return "unknown key; the exec driver supports " + strings.Join(supportedKeys(), ", ")
}

// findCommand returns the path of a program. A name with a slash is resolved from the working directory, and then from
// the task's local directory. Other names are searched in the local directory, the working directory and the PATH of
// env.
func findCommand(command, dir, local string, env []string) (string, error) {
	path, _, err := searchCommand(command, dir, local, env)
	if err != nil {
		return "", fmt.Errorf("%w: %w", err, runtime.ErrNotRetryable)
	}
	return path, nil
}

// searchCommand implements findCommand. notExecutable is set if a file was found but cannot be executed.
func searchCommand(command, dir, local string, env []string) (path string, notExecutable, err error) {
	var dirs, search []string
	if filepath.IsAbs(command) {
		dirs = []string{""}
	} else {
		for _, p := range []string{local, dir} {
			if p != "" && p != "/" {
				dirs = append(dirs, p)
			}
		}
		if strings.Contains(command, "/") {
			slices.Reverse(dirs)
		} else {
			search = searchPath(env)
			dirs = append(dirs, search...)
		}
	}
	for _, base := range dirs {
		path := filepath.Join(base, command)
		err := checkExecutable(path)
		if err == nil {
			return path, nil, nil
		}
		if notExecutable == nil && !errors.Is(err, fs.ErrNotExist) {
			notExecutable = err
		}
	}
	switch {
	case notExecutable != nil:
		return "", notExecutable, fmt.Errorf("command %q: %w", command, notExecutable)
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
		return fmt.Errorf("%s is not executable (mode %s); run chmod +x on it", path, info.Mode())
	}
	if err := unix.Access(path, unix.X_OK); err != nil {
		return fmt.Errorf("%s is not executable by this user (mode %s)", path, info.Mode())
	}
	return nil
}
