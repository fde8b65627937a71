// Package routers reads the Traefik routers in a service's tags, and the guards that restrict their clients. Package
// compose writes those tags, and package apply compares them between two versions of a job.
package routers
