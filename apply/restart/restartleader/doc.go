// Package restartleader is the leader's loop for restarts and rebalancings. Package restart makes its decisions.
package restartleader
