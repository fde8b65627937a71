package network

import (
	"errors"
	"reflect"
)

// ErrClaimed is returned by Open if another agent on the machine already manages the pod network.
var ErrClaimed = errors.New("another agent on this machine already manages the pod network; only one agent per " +
	"machine can")

// Condition describes the problems of an open pod network. The zero value means that it is healthy.
type Condition struct {
	Fault       string // the reasons, with their fixes
	Down        bool   // no pod is reachable
	Unreachable []int  // slots of the pods whose links are broken
}

// Condition returns the result of the last inspection. It does not wait for a kernel update that is in progress.
func (n *Network) Condition() Condition {
	if c := n.condition.Load(); c != nil {
		return *c
	}
	return Condition{}
}

// publishCondition publishes the result of an inspection. n.mu must be held.
func (n *Network) publishCondition(c Condition) {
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
