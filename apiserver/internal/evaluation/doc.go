// Package evaluation derives Nomad's evaluations from jobs.
//
// Drover's scheduler is level-triggered and has no queue of evaluations, but Nomad's clients follow one after every
// change to learn its outcome. An evaluation's ID therefore encodes the change: a hash of the job, the kind of change
// and its Raft index. Everything else is computed from a snapshot when the evaluation is read.
package evaluation
