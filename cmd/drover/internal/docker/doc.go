// Package docker reads and controls a Docker engine through the `docker` program, which knows the user's DOCKER_HOST,
// contexts, TLS files and SSH. It knows nothing of Drover's jobs.
//
// It never writes to a volume or a mounted directory. It reads them through containers that have an empty image, and
// are never started. The methods of an Engine may be called concurrently.
package docker
