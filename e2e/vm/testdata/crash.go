package main

import (
	"os"
	"time"
)

// The upgrade section adds this file to cmd/drover. The agent then exits soon after it starts; other commands work.
func init() {
	if len(os.Args) > 1 && os.Args[1] == "up" {
		time.AfterFunc(3*time.Second, func() { os.Exit(1) })
	}
}
