// Command typecheck runs the static checks that need types but no compiled code. It reads the source of dependencies
// and skips their function bodies, which takes seconds where a cold build takes minutes.
//
//	typecheck package PATTERN   reports type errors for $GOOS and $GOARCH, also in the module's imported packages
//	typecheck api OLD NEW       lists the incompatible changes to package api and the types that it exposes
//
// It exits with 2 if the code has errors. Incompatible changes do not affect the exit code.
package main
