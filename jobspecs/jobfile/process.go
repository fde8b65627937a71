package jobfile

import (
	"errors"
	"strings"

	"github.com/drover-io/drover/internal/wording"
)

const (
	envFileLabel  = "env_file" // of the secret block
	archAttribute = `"${attr.cpu.arch}"`
)

// changesProcess reports whether editProcess has anything to do.
func (e *editor) changesProcess() bool {
	return e.Command != nil || e.Before != nil || e.EnvFile != nil || e.Arch != nil || e.BeforeTimeout != 0 ||
		e.KillTimeout != 0
}

// checkProcess refuses the settings that would have no effect.
func (e *editor) checkProcess() error {
	sets := func(value *string) bool { return value != nil && *value != "" }
	keepsBefore := e.Before == nil && e.task.BeforeDeploy != nil
	if e.BeforeTimeout != 0 && !sets(e.Before) && !keepsBefore {
		return errors.New("--before-timeout needs a command: add --before")
	}
	return nil
}

// editProcess sets the task's commands, timeouts, env file and architecture.
func (e *editor) editProcess() {
	if e.Command != nil {
		e.editCommand(*e.Command)
	}
	if e.Before != nil {
		e.setOrRemove(*e.Before, "command", "before_deploy")
	}
	if e.BeforeTimeout != 0 {
		e.taskBlock.existing("before_deploy").set("timeout", quote(wording.Duration(e.BeforeTimeout)))
	}
	if e.KillTimeout != 0 {
		e.taskBlock.set("kill_timeout", quote(wording.Duration(e.KillTimeout)))
	}
	if e.EnvFile != nil {
		e.setOrRemove(*e.EnvFile, "path", "secret", envFileLabel)
		for _, b := range e.taskBlock.all("secret", envFileLabel) {
			b.set("env_all", true)
		}
	}
	if e.Arch != nil {
		e.editArch(*e.Arch)
	}
}

func (e *editor) editCommand(words []string) {
	config := e.taskBlock.existing("config")
	if len(words) > 0 {
		config.set("command", quote(words[0]))
	} else {
		config.unset("command")
	}

	if len(words) > 1 {
		config.set("args", quoteList(words[1:]))
	} else {
		config.unset("args")
	}
}

// setOrRemove sets an attribute of a block in the task, or removes the block if the value is empty.
func (e *editor) setOrRemove(value, attribute, kind string, labels ...string) {
	b := e.taskBlock.ensure(kind, labels...)
	if value != "" {
		b.set(attribute, quote(value))
	} else if e.err == nil {
		e.taskBlock.remove(b)
	}
}

// editArch replaces the group's constraint on the architecture.
func (e *editor) editArch(arch string) {
	for _, b := range e.groupBlock.all("constraint") {
		if strings.Contains(string(b.BuildTokens(nil).Bytes()), archAttribute) {
			e.groupBlock.remove(b)
		}
	}

	if arch != "" {
		b := e.groupBlock.add("constraint")
		b.set("attribute", archAttribute)
		b.set("value", quote(arch))
	}
}
