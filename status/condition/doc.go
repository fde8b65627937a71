// Package condition turns the results of an agent's recurring work into conditions, which placement, `drover health`,
// alerts and metrics read.
//
// # Adding a condition
//
//  1. Add a code to state/node_condition.go.
//  2. Add a row to Kinds. Set OnNode if workers raise it, and list the problems that it explains in Causes.
//  3. Call Set.Observe, or Observe with a context, with the result of every attempt, including the successful ones. If
//     the work can end without a success, call Set.Retain or set ExpireAfter.
//  4. Add a row to the table in docs/reference/conditions.md.
//
// For a problem that can be derived from the cluster's state, see health/doc.go.
package condition
