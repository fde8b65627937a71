// Package proc finds and kills processes through /proc.
//
// The init process of exec tasks uses it, so the limits on imports in package execinit apply here too.
package proc
