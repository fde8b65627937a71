// Package alerts notifies a webhook of a cluster's problems, their resolutions and its events, and sends heartbeats.
// Package health decides what counts as a problem.
//
// The leader keeps the alerts in memory and copies them to the state before and after it sends their messages. A new
// leader continues from that copy, so a message arrives at least once. A failed commit does not hold up a message, and
// a former leader remains responsible for the alerts that it could not store.
package alerts
