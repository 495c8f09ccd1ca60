import { LockTimeout } from "@peerhq/client";

export async function POST() {
  try {
    return await globalThis.agent.lock("order", { wait: 2000 }, () => new Response("charged"));
  } catch (error) {
    if (error instanceof LockTimeout) return new Response("busy", { status: 409 });
    throw error;
  }
}
