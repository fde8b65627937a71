// Package site describes where a node is, and how nodes elsewhere reach it.
//
// A site is a set of nodes that reach each other at their own addresses. A node is public if other sites can dial it,
// and otherwise outbound-only. The site "default" is stored as "", so a cluster without sites stores nothing.
package site
