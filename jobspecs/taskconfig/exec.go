package taskconfig

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/internal/wording"
)

// ExecConfig is the config block of a task of the exec driver.
type ExecConfig struct {
	Command string
	Args    []string
	WorkDir string // "" means the task's directory
}

// supportedExecKeys returns the config keys that the exec driver supports.
func supportedExecKeys() []string { return []string{"args", "command", "work_dir"} }

// ignoredExecKeys maps the other keys of Nomad's exec and raw_exec drivers to what happens instead.
func ignoredExecKeys() map[string]string {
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

// ExecWarnings returns a warning for each key of a config block that the exec driver accepts but ignores.
func ExecWarnings(block map[string]any) (warnings []Problem) {
	for _, key := range slices.Sorted(maps.Keys(block)) {
		if reason, ignored := ignoredExecKeys()[key]; ignored && block[key] != nil && block[key] != "private" {
			warnings = append(warnings, Problem{Key: key, Text: "ignored: " + reason})
		}
	}
	return warnings
}

// readWorkDir decodes work_dir, which must be absolute once it is interpolated.
func readWorkDir(v any) (string, error) {
	dir, err := values.String(v)
	if err == nil && dir != "" && !path.IsAbs(dir) && !strings.HasPrefix(dir, "${") {
		err = fmt.Errorf("must be an absolute path, such as ${NOMAD_TASK_DIR}/app, not %q", values.Truncate(dir))
	}
	return dir, err
}

// CheckExec validates an exec task's config block without access to a node.
func CheckExec(block map[string]any) []Problem {
	_, problems := readExecConfig(block)
	return problems
}

// DecodeExec decodes the config block of an exec task when it starts. The error wraps ErrNotRetryable.
func DecodeExec(block map[string]any) (ExecConfig, error) {
	c, problems := readExecConfig(block)
	if len(problems) == 0 {
		return c, nil
	}
	errs := make([]error, len(problems))
	for i, p := range problems {
		errs[i] = p
	}
	return ExecConfig{}, fmt.Errorf("%w: %w", errors.Join(errs...), ErrNotRetryable)
}

func readExecConfig(block map[string]any) (c ExecConfig, problems []Problem) {
	missing := true
	addProblem := func(key, text string) { problems = append(problems, Problem{Key: key, Text: text}) }
	for _, key := range slices.Sorted(maps.Keys(block)) {
		if block[key] == nil || ignoredExecKeys()[key] != "" {
			continue
		}
		var err error
		switch key {
		case "command":
			c.Command, err = values.String(block[key])
		case "args":
			c.Args, err = values.List(block[key])
		case "work_dir":
			c.WorkDir, err = readWorkDir(block[key])
		default:
			addProblem(key, unknownExecKey(key))
			missing = missing && wording.Nearest(key, supportedExecKeys()) != "command"
		}
		if err != nil {
			addProblem(key, err.Error())
		}
	}
	isBlank := block["command"] == nil || block["command"] == c.Command && strings.TrimSpace(c.Command) == ""
	if missing && isBlank {
		addProblem("command", "missing; specify the program to run")
	}
	if strings.ContainsRune(c.Command, 0) {
		addProblem("command", "contains a NUL byte")
	}
	if i := slices.IndexFunc(c.Args, func(s string) bool { return strings.ContainsRune(s, 0) }); i >= 0 {
		addProblem(fmt.Sprintf("args[%d]", i), "contains a NUL byte")
	}
	return c, problems
}

func unknownExecKey(key string) string {
	if key == "image" {
		return "the exec driver runs programs installed on the node; to run a container, set driver = \"docker\""
	}
	if known := wording.Nearest(key, supportedExecKeys()); known != "" {
		return fmt.Sprintf("unknown key; did you mean %q?", known)
	}
	return "unknown key; the exec driver supports " + strings.Join(supportedExecKeys(), ", ")
}
