// Package hostcdi finds what the node's Container Device Interface (CDI) files add to a container, such as the
// libraries of a GPU's driver.
//
// Only the devices that the scheduler has assigned select entries of those files; nothing in a job or an image does.
// The files are read for each container that has such a device. Nothing is cached or watched.
package hostcdi
