// Package apply decides whether the cluster refuses a version of a job, because running it would damage or lose
// data. It consists of pure functions of a snapshot, so a plan and a registration get the same answer.
//
// Only a change is refused. A stored job keeps running, and can be submitted again and scaled down.
package apply
