// Package upgrade implements `drover upgrade`. It reads a release, uploads its files to the leader, and follows the
// progress that the leader records in the cluster's state.
package upgrade
