// Package listeners finds the TCP addresses on which processes listen, and explains why a connection to a task was
// refused. It only reads /proc, and never connects to anything.
package listeners
