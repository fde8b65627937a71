// Package peers sends requests to other agents' peer listeners, either to a specific agent or to each server in turn
// until one responds.
package peers
