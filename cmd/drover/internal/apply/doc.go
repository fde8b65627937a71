// Package apply implements the commands that work on job files and sets of them: apply, convert, explain, fmt and
// stack.
package apply
