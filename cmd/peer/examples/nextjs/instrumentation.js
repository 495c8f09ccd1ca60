export async function register() {
  if (process.env.NEXT_RUNTIME === "nodejs") {
    const { Agent } = await import("@peerhq/client");
    globalThis.agent = new Agent();
    globalThis.shop = globalThis.agent.fetcher("shop", { timeout: 2000 });
    const options = { required: false, expireAfter: 5000 };
    const announcement = await globalThis.agent.announce("web", Number(process.env.PORT), options);
    for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => announcement.close());
  }
}
