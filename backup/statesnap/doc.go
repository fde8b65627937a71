// Package statesnap saves scheduled snapshots of a server's state to a directory and prunes old ones.
package statesnap
