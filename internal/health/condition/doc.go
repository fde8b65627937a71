// Package condition turns the results of an agent's recurring work into conditions, which placement, `drover health`,
// alerts and metrics read.
//
// To report a new kind of failure, add a code to state/node_condition.go, a row to Kinds and one to the table in
// docs/reference/conditions.md. Then call Set.Observe with the result of every attempt, including the successful ones.
package condition
