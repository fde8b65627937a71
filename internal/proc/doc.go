// Package proc finds, samples and kills processes through /proc, and runs functions that change the state of a thread.
//
// The init process of exec tasks uses it, so the limits on imports in package execinit apply here too.
package proc
