// Package routers reads the Traefik routers in a service's tags, and the guards that restrict their clients. Package
// compose writes those tags, package apply compares them between two versions of a job, and the API
// refuses routers that bypass the guards of other jobs.
package routers
