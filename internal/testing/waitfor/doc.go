// Package waitfor polls for an external condition, such as a running process or an open port, with a timeout.
// End-to-end tests, the demo and the drills use it instead of sleeping.
package waitfor
