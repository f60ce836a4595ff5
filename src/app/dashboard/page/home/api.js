// Requests to the program. A refusal becomes an error with its one line.

const token = new URLSearchParams(location.search).get('token');

/** The address of an image or a download, which cannot send a header. */
export const address = (path, parameters) => `${path}?${new URLSearchParams({ ...parameters, token })}`;

const MAX_COPIED = 64 << 20;

export async function post(path, parameters, body) {
  // Safari may send a chosen file as an empty body.
  if (body instanceof File && body.size <= MAX_COPIED) body = await body.arrayBuffer();
  const request = { method: 'POST', headers: { 'x-ffp2p-token': token }, body };
  const response = await fetch(`${path}?${new URLSearchParams(parameters)}`, request).catch(() => {
    throw new Error('ffp2p does not answer. If it has ended, start it again: your projects are on disk.');
  });
  if (!response.ok) throw Object.assign(new Error((await response.text()).trim()), { status: response.status });
  return response.json();
}

/** `project` is a name, or { name, id }. With ids, the program finds what was renamed, and refuses what was deleted. */
export const naming = (project) => (typeof project === 'string' ? { project } : { project: project.name, ...(project.id && { id: project.id }) });

export const ask = (project, action, fields = {}, ids = {}) => post('do', {}, JSON.stringify({ ...naming(project), ...ids, [action]: fields }));

export const change = (project, action, { class_id, within, ...fields } = {}) => ask(project, 'change', { [action]: fields }, { class_id, within });
