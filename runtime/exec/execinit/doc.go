// Package execinit is `drover exec-init`, the first process of an exec task, and defines the messages and files that it
// exchanges with the driver. Package runtime/exec describes what the process does.
//
// Every task has one, so its memory matters. The binary runs it before most packages are initialized (see
// cmd/drover/internal/early), which works only while this package imports little. In particular, it does without net,
// os/exec, path/filepath and regexp, which Go initializes late.
//
// An init process outlives upgrades of the agent, so Started, Exit, ExecRequest and ExecResponse must stay compatible.
package execinit
