package guard

// Name is the name in the process list of a guard, the child process that supervises a command
// under a lock. A process that was started with this name must call Main.
const Name = "lock-guard"
