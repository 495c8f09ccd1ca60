export async function GET() {
  const response = await globalThis.shop("/orders");
  return Response.json(await response.json(), { status: response.status });
}
