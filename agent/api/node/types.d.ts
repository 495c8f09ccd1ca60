/** The peer agent of this host. All times are in milliseconds. */
export class Agent {
  constructor(options?: AgentOptions);
  /** The answer of /v1/status. */
  status(): Promise<Status>;
  /** All members, whatever their state. */
  members(): Promise<Member[]>;
  /** Yields the members now and after each change, also across a restart of the agent. */
  watchMembers(options?: Abortable): AsyncGenerator<Member[], void>;
  /** Picks the next healthy instance, or a member. Rejects with NoPeer if there is none. */
  next(service?: string, options?: NextOptions): Promise<Peer>;
  /** Announces an instance on this host until deregister. */
  register(name: string, port: number, options?: RegisterOptions): Promise<void>;
  /** Removes an instance of this host, by its id or the name of its service. */
  deregister(name: string): Promise<void>;
  /** The instances of a service that are in rotation. */
  instances(name: string): Promise<Instance[]>;
  /** Yields instances(name) now and after each change, also across a restart of the agent. */
  watchInstances(name: string, options?: Abortable): AsyncGenerator<Instance[], void>;
  /**
   * Waits for a lock, renews it while work runs, releases it, and returns the result of work. Rejects
   * with LockTimeout after options.wait, and with LockLost if the lock was lost. It is not reentrant.
   */
  lock<T>(name: string, options: LockOptions, work: Work<T>): Promise<T>;
  lock<T>(name: string, work: Work<T>): Promise<T>;
}

export interface AgentOptions {
  /** HOST:PORT, https://HOST:PORT or unix:///PATH. Default: PEER_HTTP_ADDR, the agent's socket, or its port. */
  address?: string;
  /** Default: the content of the file PEER_HTTP_TOKEN_FILE. */
  token?: string;
  /** In PEM. Default: the files PEER_HTTP_CA_FILE, PEER_HTTP_CERT_FILE and PEER_HTTP_KEY_FILE. */
  tls?: { ca?: string; cert?: string; key?: string };
  /** How long the agent may take to answer. Default: 10,000. */
  timeout?: number;
}

export interface Abortable {
  signal?: AbortSignal;
}

export interface NextOptions {
  /** Only instances that have all these tags. */
  tags?: string[];
  /** See `peer help balancing`. Default: round robin. */
  policy?: string;
  key?: string;
}

export interface RegisterOptions {
  id?: string;
  host?: string;
  tags?: string[];
  meta?: Record<string, string>;
  /** As over HTTP: { http: URL } or { tcp: ADDRESS }. */
  check?: Record<string, unknown>;
}

/** Its signal ends the wait. After the grant it aborts Lock.signal, and the lock stays until work ends. */
export interface LockOptions extends Abortable {
  /** Default: no limit. */
  wait?: number;
  /** How long a dead host keeps the lock. Default: 15,000. */
  ttl?: number;
  /** Makes it a semaphore for so many holders. */
  slots?: number;
  /** Makes it a lock for any number of readers. */
  shared?: boolean;
}

export type Work<T> = (lock: Lock) => T | PromiseLike<T>;

export interface Lock {
  /** The fencing token, which rises with every grant. Pass it to whatever the work writes to. */
  readonly fence: bigint;
  /** Whether the work may go on. It reads the clock, so it is right even after the event loop was blocked. */
  readonly held: boolean;
  /** Aborted with a LockLost when the lock is lost. */
  readonly signal: AbortSignal;
}

/** Where to reach a service on the member name, or that member's gossip port. */
export interface Peer {
  name: string;
  host: string;
  port: number;
  /** HOST:PORT, with an IPv6 address in brackets. */
  address: string;
}

export interface Instance extends Peer {
  id: string;
  tags: string[];
  meta: Record<string, string>;
}

export interface Member extends Peer {
  state: "alive" | "suspect" | "failed" | "left" | "unseen";
  eligible: boolean;
  tags: Record<string, string>;
}

export interface Status extends Record<string, unknown> {
  verdict: { ok: boolean; text: string; reasons: string[] };
}

export class PeerError extends Error {
  constructor(detail: string, type: string, fix: string);
  /** The cause for programs, such as "no-redis". */
  readonly type: string;
  /** Advice for people. */
  readonly fix: string;
}
/** The agent or Redis does not serve the call now. A later one may succeed. */
export class Unavailable extends PeerError {}
/** No live member or instance matches. */
export class NoPeer extends PeerError {}
/** Others still held the lock when the wait was over. */
export class LockTimeout extends PeerError {}
/** The lock ended before its work did. */
export class LockLost extends PeerError {}
