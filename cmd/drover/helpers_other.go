//go:build !linux

package main

// runHelper does nothing, because only agents have helper processes.
func runHelper() {}
