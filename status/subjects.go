package status

import "github.com/drover-io/drover/state"

// A problem's kind and subject identify its alert, so all packages that report problems must name a thing alike.

// ClusterSubject returns the subject of a problem of the whole cluster.
func ClusterSubject() state.Subject { return state.Subject{Type: "cluster", Name: "Cluster"} }

// NodeSubject returns the subject of a node's problems.
func NodeSubject(n *state.Node) state.Subject {
	return state.Subject{Type: "node", ID: n.ID, Name: n.Name}
}

// JobSubject returns the subject of a job's problems.
func JobSubject(j *state.Job) state.Subject {
	return state.Subject{Type: "job", ID: j.ID, Name: j.Name, Namespace: j.Namespace}
}
