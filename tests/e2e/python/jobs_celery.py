"""A Celery application that knows nothing of Assent."""

import celery
import jobs_site

app = celery.Celery(broker=jobs_site.URL, backend=jobs_site.URL, set_as_current=False)
send_mail = app.task(jobs_site.send_mail, name="send_mail", shared=False)
