// Command choose selects and records logs with the state machine that it is compiled with. Command record runs it in an
// instrumented copy of a release:
//
//	choose LEVEL-CHECKS SCENARIOS CAPTURE... >RECORDING
//
// It tries short logs at every feature level. It keeps a log up to the last entry that covers something new: a command
// at a level, a branch, or a level check whose removal changes the entry's result.
package main
