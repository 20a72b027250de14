package limits

// MaxServiceSpec limits the encoded spec of a service, in bytes, because a node gets a copy for each task.
const MaxServiceSpec = 128 << 10
