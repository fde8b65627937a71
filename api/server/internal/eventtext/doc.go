// Package eventtext describes events in short sentences, for people who read the list of events.
package eventtext
