package cause

import (
	"fmt"
	"strconv"
	"strings"
)

// The texts in this file are those of released versions, so they never change. Each function that takes a code returns
// it if it is set, whatever the text says.

// OfNode returns why a node is down.
func OfNode(c Code, description string) Code {
	switch {
	case c != "":
	case description == "declared lost by an operator":
		return DeclaredLost
	case description == "removed by an operator":
		return Removed
	}
	return c
}

// OfStop returns why an allocation without a code was stopped and, for Replaced, the version that replaces it.
func OfStop(description, group string) (c Code, version uint64) {
	switch description {
	case "job was stopped":
		return JobStopped, 0
	case "fenced because its lease expired":
		return Fenced, 0
	case "count of group " + group + " was lowered":
		return CountLowered, 0
	}

	if number, ok := strings.CutPrefix(description, "replaced by job version "); ok {
		if version, err := strconv.ParseUint(number, 10, 64); err == nil {
			return Replaced, version
		}
	}
	return "", 0
}

// OfVersion returns why a version of a job was created.
func OfVersion(c Code, reason string, version uint64) Code {
	if c != "" || reason == "" {
		return c
	}
	if reason == "registered as stopped" {
		return RegisteredStopped
	}

	var failed, restored uint64
	_, err := fmt.Sscanf(reason, "version %d failed, version %d was restored", &failed, &restored)
	if err == nil && failed+1 == version {
		return AutoReverted
	}
	return ""
}

// OfRestart returns why a task restarts.
func OfRestart(c Code, reason string) Code {
	switch {
	case c != "", reason == "":
		return c
	case reason == "the node is shutting down":
		return NodeShutdown
	case strings.HasPrefix(reason, "restart requested by a user"):
		return UserRequest
	case strings.HasPrefix(reason, `check "`):
		return CheckFailing
	case strings.HasSuffix(reason, " changed") && !strings.HasPrefix(reason, "restarting in "):
		return InputChanged
	}
	return Other
}

// OfNotRestarting returns why a task is not restarted.
func OfNotRestarting(c Code, reason string) Code {
	return orIf(c, Unrecoverable, reason == "the error is not recoverable on this node")
}

// OfSkippedOrder returns why no certificate is ordered.
func OfSkippedOrder(c Code, reason string) Code {
	return orIf(c, OverLimit, reason == "the namespace has used its share of the certificates")
}

// OfFailedOrder returns why the order of a certificate for host failed.
func OfFailedOrder(c Code, problem, host string) Code {
	return orIf(c, HTTPChallenge, strings.Contains(problem, "http://"+host))
}

// OfProbe returns why the probe of a port failed.
func OfProbe(c Code, detail string) Code {
	c = orIf(c, NoResponse, detail == "timed out" || detail == "no packet arrived")
	return orIf(c, AgentUnresponsive, detail == "it accepts connections, but its agent does not respond")
}

// orIf returns derived if c is empty and the text matches, and otherwise c.
func orIf(c, derived Code, matches bool) Code {
	if c == "" && matches {
		return derived
	}
	return c
}
