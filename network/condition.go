package network

import (
	"errors"
	"reflect"
)

// ErrClaimed is the error of Open on a machine that runs several agents.
var ErrClaimed = errors.New("another agent on this machine has its pod network: one machine can have one")

// Condition is what is wrong with a pod network that is open. The zero value means that nothing is.
type Condition struct {
	Fault       string // the reasons, with their fixes
	Down        bool   // no pod is reachable
	Unreachable []int  // slots of the pods whose links are broken
}

// Condition returns the result of the last inspection. It does not wait for a change of the kernel in progress.
func (n *Network) Condition() Condition {
	if c := n.condition.Load(); c != nil {
		return *c
	}
	return Condition{}
}

// report publishes the result of an inspection. n.mu is held.
func (n *Network) report(c Condition) {
	if reflect.DeepEqual(c, n.Condition()) {
		return
	}
	n.condition.Store(&c)
	if c.Fault == "" {
		n.cfg.Log.Info("the pod network has recovered")
	} else {
		n.cfg.Log.Error("the pod network has a problem", "reason", c.Fault)
	}
	if n.cfg.Busy != nil {
		n.cfg.Busy()
	}
}
